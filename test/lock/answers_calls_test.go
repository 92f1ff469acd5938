package lock_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/election"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/redsync"
)

// This file has the calls that answers_test.go plays, each with what the nodes must show for its answer to be true.
// Sharded only passes its calls on to a Locker.

// answerCall is a public call that reaches the nodes. Its play sets the scene, and passes the call to play.run.
type answerCall struct {
	name           string
	play           func(t *testing.T, p *play)
	isNotForCaches bool // cache mode refuses it
}

func answerCalls() []answerCall {
	return slices.Concat(acquireCalls(), leaseCalls(), readCalls(), jobCalls(), redsyncCalls(), adminCalls())
}

var (
	noWait    = redlock.WithWait(0)
	hourly    = redlock.WithOncePer(time.Hour)
	pausing   = redlock.WithCrashPause(time.Hour)
	unrenewed = redlock.WithoutRenewal()
)

// eachNode is how much longer a call may take that retries every node, even one that hangs: in its scan and in its reads.
const eachNode = 2 * nodeset.RetryFor

func acquireCalls() (all []answerCall) {
	variants := append(slices.Clone(kinds),
		plainKind.with("fencing", redlock.WithFencing()),
		plainKind.with("min hold", redlock.WithMinHold(100*time.Millisecond)),
		plainKind.with("no renewal", unrenewed),
	)
	for _, k := range variants {
		all = append(all,
			answerCall{name: "a try and its release, " + k.name, play: playPair(k.with(k.name, noWait)), isNotForCaches: k.name == fairKind.name},
			answerCall{name: "a wait for a holder, " + k.name, play: playWait(k), isNotForCaches: k.name == fairKind.name},
		)
	}

	return append(all,
		answerCall{name: "a try with a crash pause", play: playPair(plainKind.with("", noWait).with("", pausing)), isNotForCaches: true},
		answerCall{name: "a permit with a crash pause", play: playPair(permitKind.with("", noWait).with("", pausing)), isNotForCaches: true},
		answerCall{name: "a try of a held lock", play: playTryOfHeld},
		answerCall{name: "Do with a renewal", play: playDo},
		answerCall{name: "Run", play: playRun},
	)
}

// requireHeld requires that the nodes back a lease.
func (p *play) requireHeld(lease *redlock.Lease) {
	p.t.Helper()
	require.NoError(p.t, lease.Err())
	for _, name := range lease.Names() {
		require.True(p.t, p.isHeldBy(lease.Token(), name), "no quorum has the lease's key")
	}
}

// releaseFully calls Release until it has found a quorum.
func (p *play) releaseFully(lease *redlock.Lease) {
	p.t.Helper()
	for !p.succeeds(lease.Release(p.ctx)) {
		require.NoError(p.t, p.ctx.Err(), "the release never ends")
		time.Sleep(100 * time.Millisecond)
	}
}

func playPair(k kind) func(*testing.T, *play) {
	return func(t *testing.T, p *play) {
		var opts []redlock.LockOption
		if p.waits { // a try with a min hold does not take the Locker's
			opts = append(opts, redlock.WithQuorumWait(time.Minute))
		}

		var lease *redlock.Lease
		p.run(0, func() {
			var err error
			lease, err = k.acquire(p.ctx, p.l, opts...)
			if p.succeeds(err) {
				p.requireHeld(lease)
				p.releaseFully(lease)
			}
		})

		// A write of the call must not refuse the next one either.
		p.recover()
		require.NoError(t, errOf(k.acquire(p.ctx, p.l)))
	}
}

func playWait(k kind) func(*testing.T, *play) {
	return func(t *testing.T, p *play) {
		holder := p.hold(hot, redlock.WithQuorumWait(time.Minute))
		p.callers.Go(func() {
			time.Sleep(200 * time.Millisecond)
			_ = holder.Release(p.ctx)
		})

		// A reservation for a waiter that missed its turn lasts for up to 2 s.
		p.run(2*time.Second, func() {
			lease, err := k.acquire(p.ctx, p.l)
			require.NoError(t, err)
			require.ErrorIs(t, holder.Err(), redlock.ErrReleased)
			p.requireHeld(lease)
		})
	}
}

func playTryOfHeld(t *testing.T, p *play) {
	p.holdOnBareQuorum("x")
	p.run(0, func() {
		err := errOf(p.l.TryAcquire(p.ctx, "x"))
		if !errors.Is(err, redlock.ErrHeld) {
			require.False(t, p.succeeds(err), "a second holder")
		}
	})
}

func playDo(t *testing.T, p *play) {
	const work = 4 * time.Second
	p.run(work, func() {
		require.NoError(t, p.l.Do(p.ctx, "x", func(ctx context.Context) error {
			time.Sleep(work)
			return ctx.Err()
		}))
	})
}

func playRun(t *testing.T, p *play) {
	e := election.New(p.l, "x")
	p.run(0, func() {
		require.NoError(t, e.Run(p.ctx, func(context.Context, election.Term) error { return election.ErrDone }))
	})
}

// hold returns another process's lease. Unlike world.hold it needs no more than a quorum.
func (p *play) hold(name string, opts ...redlock.LockOption) *redlock.Lease {
	return acquire(p.t, p.locker(), name, opts...)
}

// holdOnBareQuorum is hold for a lease whose keys are on no more nodes than it needs, and stay so.
func (p *play) holdOnBareQuorum(name string) *redlock.Lease {
	p.leaveBareQuorum(name, briefly)
	return p.hold(name, unrenewed)
}

func leaseCalls() []answerCall {
	return []answerCall{
		{name: "Release", play: playRelease},
		{name: "Extend", play: playExtend},
		{name: "Extend beside a key that is left over", play: playExtendBesideKey},
		{name: "Shutdown", play: playShutdown},
		{name: "AskFor", play: playAskFor},
		{name: "Wanted", play: playWanted},
		{name: "Break", play: playBreak},
		{name: "Ticket", play: playTicket, isNotForCaches: true},
		{name: "Redeem", play: playRedeem, isNotForCaches: true},
	}
}

func playRelease(t *testing.T, p *play) {
	lease := acquire(t, p.l, "x")
	p.run(0, func() { p.releaseFully(lease) })
	require.False(t, p.isHeldBy(lease.Token(), "x"))
}

func playExtend(t *testing.T, p *play) {
	lease := acquire(t, p.l, "x", unrenewed)
	p.run(0, func() { p.succeeds(lease.Extend(p.ctx, locktest.DefaultTTL)) })
	p.requireHeld(lease)
}

// A quorum may vote, and too few of it for the lease. That is ErrHeld, and no reason to wait.
func playExtendBesideKey(t *testing.T, p *play) {
	p.leaveBareQuorum("x", time.Minute)
	lease := acquire(t, p.l, "x", unrenewed)
	p.run(0, func() {
		if err := lease.Extend(p.ctx, locktest.DefaultTTL); !errors.Is(err, redlock.ErrHeld) {
			p.succeeds(err)
		}
	})
	p.requireHeld(lease)
}

func playShutdown(t *testing.T, p *play) {
	lease := acquire(t, p.l, "x")
	released := make(chan error, 1)
	context.AfterFunc(lease.Context(), func() { released <- lease.Release(p.ctx) })

	p.run(0, func() { require.NoError(t, p.l.Shutdown(p.ctx)) })
	if p.succeeds(<-released) {
		require.False(t, p.isHeldBy(lease.Token(), "x"))
	}
}

func playAskFor(t *testing.T, p *play) {
	holder := p.hold("x")
	var err error
	p.run(0, func() { err = p.l.AskFor(p.ctx, "x") })
	if p.isKnown(err) {
		p.recover()
		require.True(t, closesWithin(holder.Wanted(), locktest.DefaultTTL), "the holder was not asked")
	}
}

func playWanted(t *testing.T, p *play) {
	lease := acquire(t, p.l, "x")
	p.run(time.Second, func() { require.False(t, closesWithin(lease.Wanted(), time.Second), "nobody has asked") })
}

func playBreak(t *testing.T, p *play) {
	holder := p.hold("x", unrenewed)
	p.run(0, func() {
		if p.isKnown(p.l.Break(p.ctx, "x", holder.Token())) {
			require.False(t, p.isHeldBy(holder.Token(), "x"))
		}
	})
}

func playTicket(t *testing.T, p *play) {
	lease := acquire(t, p.l, "x")
	var ticket string
	var err error
	p.run(0, func() { ticket, err = lease.Ticket(p.ctx, time.Hour) })

	p.recover()
	if p.isKnown(err) {
		p.requireHeld(redeem(t, p.locker(), ticket))
	} else {
		p.requireHeld(lease)
	}
}

func playRedeem(t *testing.T, p *play) {
	ticket := ticketOf(t, p.hold("x"), time.Hour)
	var lease *redlock.Lease
	var err error
	p.run(0, func() { lease, err = p.l.Redeem(p.ctx, ticket) })

	switch {
	case p.succeeds(err):
		p.requireHeld(lease)
	case !errors.Is(err, redlock.ErrRedeemUnknown):
		p.recover()
		p.requireHeld(redeem(t, p.locker(), ticket))
	}
}

func readCalls() []answerCall {
	return []answerCall{
		{name: "Inspect of a held lock", play: playInspectHeld},
		{name: "Inspect of a free lock", play: playInspectFree},
		{name: "Leader", play: playLeader},
		{name: "Watch", play: playWatch},
		{name: "Held", play: playList((*redlock.Locker).Held, "*")},
		{name: "Held of one name", play: playList((*redlock.Locker).Held, "x")},
		{name: "Busy", play: playList((*redlock.Locker).Busy, "*")},
		{name: "Health", play: playHealth},
	}
}

func playInspectHeld(t *testing.T, p *play) {
	holder := p.holdOnBareQuorum("x")
	p.run(0, func() {
		if s := statusOf(t, p.l, "x"); s.Known || s.Held {
			require.Equal(t, holder.Token(), s.Token)
		}
	})
	p.requireHeld(holder)
}

func playInspectFree(t *testing.T, p *play) {
	p.run(0, func() { require.False(t, statusOf(t, p.l, "x").Held) })

	p.recover()
	require.True(t, statusOf(t, p.l, "x").Known, "a minority alone holds no lock")
}

func playLeader(t *testing.T, p *play) {
	p.holdOnBareQuorum("x")
	p.run(0, func() {
		leader, err := election.New(p.l, "x").Leader(p.ctx)
		require.NoError(t, err)
		require.False(t, leader.Known && leader.ID == "", "nobody is said to lead")
	})
}

func playWatch(t *testing.T, p *play) {
	const watchFor = 2 * time.Second
	p.holdOnBareQuorum("x")
	p.run(watchFor, func() {
		for leader, err := range election.New(p.l, "x").Watch(expiring(t, watchFor)) {
			require.NoError(t, err)
			require.False(t, leader.Known && leader.ID == "", "nobody is said to lead")
		}
	})
}

// playList has its lock on every node that is up, since a list leaves out a lock that is in doubt.
func playList(list func(*redlock.Locker, context.Context, string) ([]redlock.Status, error), pattern string) func(*testing.T, *play) {
	return func(t *testing.T, p *play) {
		holder := p.hold("x")
		p.run(eachNode, func() {
			if all, err := list(p.l, p.ctx, pattern); p.isKnown(err) {
				require.Len(t, all, 1)
				require.Equal(t, holder.Token(), all[0].Token)
			}
		})
	}
}

func playHealth(t *testing.T, p *play) {
	p.run(0, func() {
		h := p.l.Health(p.ctx)
		p.isKnown(h.Err())
		require.LessOrEqual(t, h.Voting(), len(p.mems)-p.down)
	})
}

func jobCalls() []answerCall {
	all := []answerCall{
		{name: "a job with a period", play: playJob(hourly, noWait)},
		{name: "a job that waits", play: playJob(hourly)},
		{name: "a job with a rerun", play: playJob(hourly, noWait, redlock.WithRerun())},
		{name: "a job with a tick", play: playJob(noWait, redlock.WithTick(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)))},
		{name: "MarkDone", play: playMarkDone},
		{name: "Unmark", play: playUnmark},
		{name: "LastRun, Job and Jobs", play: playJobReads},
		{name: "a job that runs elsewhere", play: playRunningJob},
		{name: "Reset", play: playReset},
	}
	for i := range all {
		all[i].isNotForCaches = true
	}
	return all
}

func playJob(opts ...redlock.LockOption) func(*testing.T, *play) {
	return func(t *testing.T, p *play) {
		runs := 0
		job := func(context.Context) error {
			runs++
			return nil
		}

		var err error
		p.run(0, func() { err = p.l.Do(p.ctx, "x", job, opts...) })
		p.recover()

		next := p.locker().Do(p.ctx, "x", job, opts...)
		if p.succeeds(err) {
			require.ErrorIs(t, next, redlock.ErrDone)
		} else {
			require.NoError(t, next)
		}
		require.Equal(t, 1, runs)
	}
}

func playMarkDone(t *testing.T, p *play) {
	lease := acquire(t, p.l, "x", hourly, redlock.WithRerun())
	p.run(0, func() { require.NoError(t, lease.MarkDone(p.ctx)) })

	p.recover()
	job, err := p.locker().Job(p.ctx, "x")
	require.NoError(t, err)
	require.Equal(t, redlock.RunSucceeded, job.Runs[0].Outcome)
}

func playUnmark(t *testing.T, p *play) {
	lease := acquire(t, p.l, "x", hourly)
	p.run(0, func() {
		p.isKnown(lease.Unmark(p.ctx))
		p.releaseFully(lease)
	})

	p.recover()
	require.NoError(t, p.locker().Do(p.ctx, "x", nothing, hourly, noWait))
}

func playJobReads(t *testing.T, p *play) {
	require.NoError(t, p.locker().Do(p.ctx, "x", nothing, hourly))
	p.run(eachNode, func() {
		if run, err := p.l.LastRun(p.ctx, "x"); p.isKnown(err) {
			require.NotNil(t, run)
		}
		if job, err := p.l.Job(p.ctx, "x"); p.isKnown(err) {
			require.Len(t, job.Runs, 1)
			require.Equal(t, redlock.RunSucceeded, job.Runs[0].Outcome)
		}
		if jobs, err := p.l.Jobs(p.ctx, ""); p.isKnown(err) {
			require.Len(t, jobs, 1)
		}
	})
}

func playRunningJob(t *testing.T, p *play) {
	p.leaveBareQuorum("x", 2*briefly)
	p.hold("x", hourly, unrenewed)
	p.run(0, func() {
		if job, err := p.l.Job(p.ctx, "x"); p.isKnown(err) {
			require.Equal(t, redlock.RunRunning, job.Runs[0].Outcome)
		}

		err := p.l.Do(p.ctx, "x", nothing, hourly, noWait)
		// The job is refused for its run record or its holder, unless too few nodes answer.
		require.True(t, errors.Is(err, redlock.ErrDone) || errors.Is(err, redlock.ErrHeld) || errors.Is(err, redlock.ErrNoQuorum), "%v", err)
		require.NotErrorIs(t, err, redlock.ErrRunFailed)
	})
}

func playReset(t *testing.T, p *play) {
	require.NoError(t, p.locker().Do(p.ctx, "x", nothing, hourly))
	var ended redlock.ResetResult
	var err error
	p.run(0, func() { ended, err = p.l.Reset(p.ctx, "x") })

	if p.isKnown(err) {
		require.Equal(t, redlock.ResetResult{Period: true}, ended)
		p.recover()
		require.NoError(t, p.locker().Do(p.ctx, "x", nothing, hourly, noWait))
	}
}

func redsyncCalls() []answerCall {
	return []answerCall{
		{name: "redsync's Lock and Unlock", play: playMutex((*redsync.Mutex).Lock)},
		{name: "redsync's TryLock and Unlock", play: playMutex((*redsync.Mutex).TryLock)},
		{name: "redsync's Lock of a chosen value", play: playChosenValue},
		{name: "redsync's Extend", play: playHeldMutex(false, extendMutex)},
		{name: "redsync's Extend by value", play: playHeldMutex(true, extendMutex)},
		{name: "redsync's Unlock by value", play: playHeldMutex(true, unlockMutex)},
		{name: "redsync's Valid", play: playHeldMutex(false, (*redsync.Mutex).Valid)},
		{name: "redsync's Valid by value", play: playHeldMutex(true, (*redsync.Mutex).Valid)},
	}
}

var extendMutex, unlockMutex = (*redsync.Mutex).Extend, (*redsync.Mutex).Unlock

// mutex returns a mutex of the lock "x", whose expiry is the TTL of the play.
func (p *play) mutex(l *redlock.Locker, opts ...redsync.Option) *redsync.Mutex {
	if p.mode == withLongTTL {
		opts = append(opts, redsync.WithExpiry(time.Minute))
	}
	return redsync.Over(l).NewMutex("x", opts...)
}

// requireYesOrUnknown requires that a call of package redsync has succeeded, or names a server that did not answer.
func (p *play) requireYesOrUnknown(ok bool, err error) {
	p.t.Helper()
	if ok {
		require.NoError(p.t, err)
		return
	}

	_, isSilent := errtype.As[*redsync.RedisError](err)
	_, isTaken := errtype.As[*redsync.ErrTaken](err)
	require.True(p.t, isSilent && !isTaken, "the answer is no: %v", err)
	require.NotErrorIs(p.t, err, redsync.ErrLockAlreadyExpired)
}

func playMutex(lock func(*redsync.Mutex) error) func(*testing.T, *play) {
	return func(t *testing.T, p *play) {
		m := p.mutex(p.l)
		p.run(0, func() {
			err := lock(m)
			p.requireYesOrUnknown(err == nil, err)
			if err == nil {
				require.True(t, p.isHeldBy(m.Value(), "x"))
				p.requireYesOrUnknown(m.Unlock())
			}
		})
	}
}

// The key of an unanswered try stays if the program chose its value, and looks like that of another mutex with that value.
// So the lock is really taken then, and Lock may use up its tries.
func playChosenValue(t *testing.T, p *play) {
	m := p.mutex(p.l, redsync.WithGenValueFunc(func() (string, error) { return "chosen", nil }))
	p.run(locktest.DefaultTTL, func() {
		err := m.Lock()
		switch _, isTaken := errtype.As[*redsync.ErrTaken](err); {
		case isTaken:
			require.True(t, slices.ContainsFunc(p.mems, func(n *memnode.Node) bool { return slices.Contains(n.Keys(), "lock:x") }))
		case err != nil:
			p.requireYesOrUnknown(false, err)
		default:
			p.requireYesOrUnknown(m.Unlock())
		}
	})
}

// playHeldMutex makes a call on a lock that is held on a bare quorum: by the mutex that has locked it, or by its value.
func playHeldMutex(byValue bool, call func(*redsync.Mutex) (bool, error)) func(*testing.T, *play) {
	return func(t *testing.T, p *play) {
		l := p.exposed(redlock.WithQuorumWait(0)) // the nodes that are up may be too few to extend the lock
		holder := p.mutex(l)
		p.leaveBareQuorum("x", briefly)
		require.NoError(t, holder.Lock())

		m := holder
		if byValue {
			m = p.mutex(l, redsync.WithValue(holder.Value()))
		}
		p.run(0, func() { p.requireYesOrUnknown(call(m)) })
	}
}

func adminCalls() []answerCall {
	return []answerCall{
		{name: "Init", play: playInit((*redlock.Locker).Init, time.Minute)}, // no quarantine is longer
		{name: "InitForce", play: playInit((*redlock.Locker).InitForce, 0)},
		{name: "Seal", play: playSeal},
		{name: "Check", play: playCheck},
		{name: "Reseal", play: playChange(func(p *play, l *redlock.Locker) error { return l.Reseal(p.ctx) }, redlock.WithMaxTTL(5*time.Second))},
		{name: "Reconfigure", play: playChange(func(p *play, l *redlock.Locker) error { return l.Reconfigure(p.ctx, p.list()) }, redlock.WithListVersion(1))},
		{name: "UndoReconfigure", play: playChange(func(p *play, l *redlock.Locker) error { return l.UndoReconfigure(p.ctx, p.list()) })},
		{name: "Retire", play: playRetire},
	}
}

// isComplete is isKnown for a call that needs every node, and whose errors have no kind of their own.
func (p *play) isComplete(err error) bool {
	p.t.Helper()
	if err != nil {
		require.NotErrorIs(p.t, err, redlock.ErrConfig)
		require.NotErrorIs(p.t, err, redlock.ErrQuarantined)
		require.NotRegexp(p.t, "another client|has written nothing|has lost", err.Error())
	}
	return err == nil
}

// forgetAll restarts the nodes that are up without their data, and returns a Locker that has not used them.
func (p *play) forgetAll() *redlock.Locker {
	require.NoError(p.t, p.l.Close())
	p.mems.each((*memnode.Node).Forget)
	return p.exposed()
}

func playInit(initialise func(*redlock.Locker, context.Context) error, waits time.Duration) func(*testing.T, *play) {
	return func(t *testing.T, p *play) {
		l := p.forgetAll()
		var err error
		p.run(eachNode+waits, func() { err = initialise(l, p.ctx) })

		if p.isComplete(err) {
			p.recover()
			require.Equal(t, len(p.mems), p.locker().Health(p.ctx).Voting())
		}
	}
}

func playSeal(t *testing.T, p *play) {
	p.mems[len(p.mems)-1].Flush()
	var reports []redlock.SealReport
	p.run(eachNode, func() { reports, _ = p.l.Seal(p.ctx, 0) })

	for i, r := range reports {
		require.NotErrorIs(t, r.Err, redlock.ErrConfig)
		if r.Err == nil {
			wasFlushed := i == len(p.mems)-1
			require.Equal(t, wasFlushed && p.mode != withBestEffort, r.Quarantine > 0, "node %d", i)
			require.Equal(t, wasFlushed, r.Sealed, "node %d", i)
		}
	}
}

func playCheck(t *testing.T, p *play) {
	p.run(eachNode, func() {
		for i, report := range p.l.Check(p.ctx) {
			require.False(t, report.OK && i < p.down, "a node that is down passes")
			for _, f := range report.Findings {
				if !strings.HasPrefix(f.What, "not checked") {
					require.NotRegexp(t, "seal|quarantine|replica|evict", f.What)
				}
			}
		}
	})
}

// playChange plays a change of the nodes, after which a Locker with the options is to vote.
func playChange(change func(*play, *redlock.Locker) error, opts ...redlock.Option) func(*testing.T, *play) {
	return func(t *testing.T, p *play) {
		require.NoError(t, p.l.Close())
		l := p.exposed(opts...)
		var err error
		p.run(eachNode, func() { err = change(p, l) })

		if p.isComplete(err) {
			time.Sleep(time.Minute) // the quarantine
			require.NoError(t, p.locker(opts...).Health(p.ctx).Err())
		}
	}
}

func playRetire(t *testing.T, p *play) {
	var err error
	p.run(eachNode, func() { err = p.l.Retire(p.ctx) })

	if p.isComplete(err) {
		p.recover()
		require.ErrorIs(t, errOf(p.locker().TryAcquire(p.ctx, "x")), redlock.ErrConfig)
	}
}
