package simjobs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
)

// This file plays a job that twenty hosts start at each tick of a schedule. ledger.go judges what happened.

// JobSettings chooses a variant of [Jobs].
type JobSettings struct {
	Ticks      int
	Calm       bool // no faults; clocks are still skewed, jobs fail, and runs by hand come
	Rerun      bool // WithRerun
	OncePer    bool // WithOncePer, for half the interval
	NoSchedule bool // without WithSchedule, so OncePer alone keeps the runs apart
	CrashPause bool // WithCrashPause
	Forgetful  bool // all nodes lose their records at once, which breaks the assumption
}

const (
	interval   = 10 * time.Minute
	period     = interval / 2
	crashPause = time.Minute
	hostCount  = 20
	// A tick's events lie between lead before it and lead before the next one.
	lead = 4 * time.Minute
)

// everyInterval is the schedule.
type everyInterval struct{}

// Next returns the first tick after a time.
func (everyInterval) Next(after time.Time) time.Time { return after.Truncate(interval).Add(interval) }

// host starts the job at each tick of its own clock.
type host struct {
	label string
	skew  time.Duration
	p     *process
	busy  sync.Mutex // held during a call; nobody waits for it
}

// start is the plan of one call.
type start struct {
	wait, takes time.Duration
	fails       bool
	withdraws   bool   // it calls Unmark instead of running the job
	inJob       string // a fault that begins while the job runs
	trap        *trap
}

type jobs struct {
	*world
	ledger
	hosts     []*host
	snapshots [3]*memnode.Snapshot
}

// Jobs plays one seed. The violations are: a tick that ran twice or out of order, a missed tick that the history does
// not report or that no fault explains, a history that differs from what happened, and a period or a crash pause that
// was not kept.
func Jobs(t *testing.T, seed uint64, set JobSettings) Result {
	t.Helper()
	return play(t, seed, func(w *world) {
		j := &jobs{world: w, ledger: newLedger(w, set)}
		j.addHosts()
		operator := w.start(0)
		// The first and the last ticks are calm, so that there is a run before and after each missed tick.
		for tick := 0; tick < set.Ticks+3 && !w.isViolated(); tick++ {
			j.playTick(tick, !set.Calm && tick > 0 && tick < set.Ticks && w.oneIn(2))
			if status, err := operator.Job(w.t.Context(), name); err == nil {
				j.noteHistory(status.Runs)
			}
		}
		w.tasks.Wait()
		for _, h := range j.hosts {
			_ = h.p.Close()
		}
		w.regainVotes(operator)
		_ = operator.Close()
		w.locked(j.audit)
	})
}

// addHosts gives most hosts clocks that are so close that their calls race, and some clocks that are far off.
func (j *jobs) addHosts() {
	far := []time.Duration{3 * time.Minute, -2 * time.Minute, 7 * time.Hour, 400 * 24 * time.Hour, -3 * time.Hour, -2 * time.Second}
	for i := range hostCount {
		h := &host{label: fmt.Sprint("host", i), skew: j.upTo(10 * time.Millisecond)}
		if i < len(far) {
			h.skew = far[i]
		}
		h.p = j.start(h.skew)
		j.hosts = append(j.hosts, h)
	}
}

// playTick plans the starts and faults of a tick, and returns when the time for them is over.
func (j *jobs) playTick(tick int, faulty bool) {
	due := j.timeOf(tick)
	time.Sleep(time.Until(due.Add(-lead)))
	if faulty && j.oneIn(2) {
		j.planNodeFault(tick, due)
	}
	traps := faulty && !j.oneIn(4)
	for _, h := range j.hosts {
		if !h.busy.TryLock() {
			continue // its last run hangs
		}
		if h.p.has(crashed) {
			_ = h.p.Close()
			h.p = j.start(h.skew)
		}
		when := due.Add(-h.skew % interval)
		switch {
		case h.skew == 3*time.Minute && !j.oneIn(8): // else this host would have every run
			h.busy.Unlock()
			continue
		case j.oneIn(40):
			j.count("start by hand")
			when = due.Add(j.upTo(interval-time.Minute) - lead)
		}
		s := j.planStart(traps)
		j.at(when, func() {
			defer h.busy.Unlock()
			j.call(h, s)
		})
	}
	if j.set.Forgetful || faulty && j.oneIn(3) {
		time.Sleep(time.Until(due.Add(j.upTo(pick(j.world, 20*time.Millisecond, 3*time.Second, time.Minute)))))
		j.loseMemory(tick)
	}
	time.Sleep(time.Until(due.Add(interval - lead - time.Second)))
}

func (j *jobs) planStart(traps bool) *start {
	s := &start{
		wait:  pick(j.world, 0, 30*time.Second),
		takes: j.upTo(pick(j.world, time.Millisecond, 100*time.Millisecond, 8*time.Second)),
		fails: j.oneIn(10),
	}
	if !traps {
		return s
	}
	switch n := j.rand.IntN(40); {
	case n < 16:
		s.trap = j.newTrap(pick(j.world, 1, 6), paused, crashed, deaf, cutOff, cancelled)
		s.trap.atWrite = true
	case n < 28:
		s.trap = j.newTrap(16, paused, paused, crashed, deaf, cutOff, cancelled)
	case n < 32:
		s.inJob = pick(j.world, paused, crashed)
	case n < 34:
		s.withdraws = true
	case n == 34:
		s.inJob, s.takes = jobHangs, 2*interval
	}
	return s
}

// planNodeFault afflicts one node around the time at which most hosts start, or two nodes for all of the tick.
func (j *jobs) planNodeFault(tick int, due time.Time) {
	i := j.rand.IntN(3)
	if j.oneIn(8) {
		j.noteFault(tick, noQuorum, "")
		for _, n := range []int{i, (i + 1) % 3} {
			j.afflict(n, pick(j.world, nodeFaults...), time.Now(), interval-pick(j.world, 2*time.Second, 5*time.Minute))
		}
		return
	}
	j.noteFault(tick, oneNode, "")
	from := due.Add(j.upTo(20*time.Millisecond) - pick(j.world, 10*time.Millisecond, time.Second))
	j.afflict(i, pick(j.world, nodeFaults...), from, j.upTo(pick(j.world, time.Second, time.Minute)))
}

// loseMemory restarts a node empty or from an old snapshot, if the assumption allows it: both other nodes have its
// records.
func (j *jobs) loseMemory(tick int) {
	synctest.Wait() // no write comes between the comparison and the restart
	if j.set.Forgetful {
		for _, n := range j.nodes {
			n.Delete(backend.HistoryPrefix + key)
		}
		return
	}
	j.evictRunRecords()

	i := j.rand.IntN(3)
	now := j.nodes[i].Snapshot()
	old, event := j.snapshots[i], "node restarts from a snapshot"
	if old == nil || j.oneIn(2) {
		old, event = nil, "node restarts empty"
	}
	if slices.Equal(records(j.nodes[0]), records(j.nodes[1])) && slices.Equal(records(j.nodes[0]), records(j.nodes[2])) {
		j.count(event)
		j.noteFault(tick, nodeRestarts, "")
		restartFrom(j.nodes[i], old)
	}
	j.snapshots[i] = &now
}

// evictRunRecords takes from all nodes the keys of run records that a volatile-* policy may evict.
func (j *jobs) evictRunRecords() {
	for _, n := range j.nodes {
		for _, prefix := range []string{backend.HistoryPrefix, backend.RunPrefix, backend.RunCopyPrefix} {
			if _, ttl, _ := n.Get(prefix + key); ttl > 0 {
				n.Delete(prefix + key)
			}
		}
	}
}

func records(n *memnode.Node) (values []string) {
	for _, prefix := range []string{backend.HistoryPrefix, backend.RunCopyPrefix, backend.CrashPrefix} {
		value, _, _ := n.Get(prefix + key)
		values = append(values, value)
	}
	return values
}

func (j *jobs) options(h *host, s *start) []redlock.LockOption {
	opts := []redlock.LockOption{redlock.WithLabel(h.label), redlock.WithWait(s.wait)}
	if !j.set.NoSchedule {
		opts = append(opts, redlock.WithSchedule(everyInterval{}))
	}
	if j.set.Rerun {
		opts = append(opts, redlock.WithRerun())
	}
	if j.set.OncePer {
		opts = append(opts, redlock.WithOncePer(period))
	}
	if j.set.CrashPause {
		opts = append(opts, redlock.WithCrashPause(crashPause))
	}
	return opts
}

var errJob = errors.New("the job failed")

// call is one start of the job on a host.
func (j *jobs) call(h *host, s *start) {
	p := h.p
	ctx, cancel := context.WithCancel(j.t.Context())
	defer cancel()
	tick := j.tickAt(p.Now().Add(time.Minute)) // with the tolerance
	if s.trap != nil {
		s.trap.sprung = func() {
			j.hostFault(h, s.trap.fault)
			if s.trap.fault == cancelled {
				cancel()
			}
		}
	}
	p.arm(s.trap)
	defer p.arm(nil)
	var err error
	if s.withdraws {
		var lease *redlock.Lease
		lease, err = p.Acquire(ctx, name, j.options(h, s)...)
		if err == nil {
			j.hostFault(h, withdrawn)
			_ = lease.Unmark(ctx)
			_ = lease.Release(ctx)
		}
	} else {
		err = p.Do(ctx, name, func(ctx context.Context) error { return j.work(ctx, h, s, tick) }, j.options(h, s)...)
	}
	var config *redlock.ConfigError
	var overdue *redlock.OverdueError
	var done *redlock.DoneError
	switch {
	case errors.As(err, &config):
		j.count("refused: tick far ahead")
		if h.skew < time.Hour {
			j.locked(func() { j.violated("%s, whose clock is off by %v: %v", h.label, h.skew, err) })
		}
	case errors.As(err, &overdue):
		j.count("refused: holder overdue")
	case errors.As(err, &done):
		j.count("refused: done")
		if done.Tick.Equal(j.timeOf(tick)) {
			j.noteRefusal(tick, done.Label)
		}
	}
}

func (j *jobs) hostFault(h *host, fault string) {
	j.count(fault)
	j.noteFault(j.tickAt(time.Now().Add(lead)), fault, h.label)
}

// work is the job.
func (j *jobs) work(ctx context.Context, h *host, s *start, tick int) (err error) {
	if h.p.has(crashed) {
		return errJob // the process is gone, and only its goroutine is left
	}
	r := j.noteRun(h.label, tick)
	if s.inJob != "" {
		j.hostFault(h, s.inJob)
		h.p.suffer(s.inJob, 2*ttl)
	}
	select {
	case <-time.After(s.takes):
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	h.p.awake()
	if s.fails || h.p.has(crashed) {
		err = errJob
	}
	j.locked(func() { r.end, r.succeeded, r.crashed = time.Now(), err == nil, h.p.has(crashed) })
	return err
}
