package marker

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// Want is the run that a caller asks for.
type Want struct {
	Period   time.Duration // 0 for none
	Tick     time.Time     // zero for none
	Schedule Schedule      // counts the missed ticks; may be nil
	Rerun    bool
	Label    string
}

// tick returns the tick in ms, and 0 for none.
func (w *Want) tick() int64 {
	if w.Tick.IsZero() {
		return 0
	}
	return w.Tick.UnixMilli()
}

// Job is the records of a job for one call, and then for its lease. Only the methods for a lease (Record, Conclude and
// Save) are safe for concurrent use.
type Job struct {
	view
	want Want
	busy chan struct{} // full while one of those methods is at work; they wait for nodes meanwhile

	calledAt      clock.Instant // when the call began
	calledAtNodes int64         // the same by the nodes' clocks; 0 if they did not answer then
	endedBefore   []string      // the runs that had an outcome then

	run     *Run          // the caller's own; nil before the claim and after a withdrawal
	began   clock.Instant // of run; zero for a run that a ticket has brought
	unsaved bool          // run has an outcome that no majority has yet
}

// NewJob returns the Job of a call.
func NewJob(set *nodeset.Set, name, bucket string, want Want) *Job {
	return &Job{view: newView(set, name, bucket), want: want, busy: make(chan struct{}, 1), calledAt: clock.Read(set.Clock).Instant}
}

// Check reads the records without the lock. It returns a run in the way only if a majority shows that run: one on fewer
// nodes may be withdrawn yet, so Begin decides. The error is for a tick that is far from the nodes' clocks.
func (j *Job) Check(ctx context.Context) (*Refusal, error) {
	first := j.answers == nil
	if j.refresh(ctx) == nil && first {
		j.calledAtNodes = j.now()
		for _, r := range j.runs {
			if r.Outcome != "" {
				j.endedBefore = append(j.endedBefore, r.ID)
			}
		}
	}
	if err := j.checkTick(); err != nil {
		return nil, err
	}
	refusal := j.refusal("")
	if refusal == nil || j.set.Majority > j.countNodes(func(r *backend.Recorded) bool {
		return strings.Contains(r.Marker, refusal.Run.ID) || strings.Contains(r.History, refusal.Run.ID)
	}) {
		return nil, nil //nolint:nilnil // nothing is in the way
	}
	if r := j.find(refusal.Run.ID); r != nil && refusal.midPeriod {
		r.Polled = true
	}
	j.repairNodes()
	return refusal, nil
}

// Waiters check the records now and then, because a run may last for long. The pauses begin after the last answer, so
// they bound no round trip.
const (
	firstCheck = time.Second
	lastCheck  = time.Minute
)

// Await checks the records until a run is in the way. It returns nil when ctx ends or the nodes are closed.
func (j *Job) Await(ctx context.Context) *Refusal {
	for d := firstCheck; j.set.Pause(ctx, d); d = min(2*d, lastCheck) {
		if refusal, _ := j.Check(ctx); refusal != nil { // Begin returns the error again
			return refusal
		}
	}
	return nil
}

// FindOverdue returns the lock's holder if its run should long be over. It reads the records anew, also after ctx has
// ended, which takes one round.
func (j *Job) FindOverdue(ctx context.Context) *Overdue {
	if j.refresh(context.WithoutCancel(ctx)) != nil {
		return nil
	}
	return j.overdue()
}

// maxRounds bounds the rounds of one change. It takes one, and one more if a node showed something new. Only the copies
// of other callers can make it more.
const maxRounds = 5

// Begin records the run id under the lock of token, unless another run is in the way. That takes one round if nothing
// has changed since Check. Unless both results are nil, the caller has to Withdraw.
func (j *Job) Begin(ctx context.Context, token, id string) (*Refusal, error) {
	took := func(a *node.Answer) bool { return isEligible(a) && hasWritten(a) }
	for range maxRounds {
		err := j.checkTick()
		if err != nil {
			return nil, err
		}
		if j.isKnown() && j.refusal(token) == nil {
			j.claim(token, id)
			err = j.exchange(ctx, j.writeCall(token), isHolding)
		} else {
			err = j.refresh(ctx)
		}
		// The answers say what stood there before the write, so a run that only one node remembers is found here.
		if refusal := j.refusal(token); refusal != nil || err != nil {
			return refusal, err
		}
		if j.noMajority(j.answers, took) == nil && j.find(id) != nil { // else a node has shown a floor above the run
			return nil, nil //nolint:nilnil // the run has begun
		}
	}
	return nil, cmp.Or(j.noMajority(j.answers, took), j.set.NoMajority(j.name, 0, nil))
}

// ThisProcess returns the host's name and the process id. A record says by it who ran the job, also without a label.
var ThisProcess = sync.OnceValue(func() string {
	host, _ := os.Hostname() // without one the process id is still of use
	return strings.TrimSpace(fmt.Sprint(host, " pid ", os.Getpid()))
})

// claim adds the caller's run to the history, or brings it up to date with what the nodes have shown since.
func (j *Job) claim(token, id string) {
	if j.run == nil {
		j.run = &Run{ID: id, Holder: token, Label: j.want.Label, Host: ThisProcess(), Period: j.want.Period.Milliseconds(), Tick: j.want.tick(), Rerun: j.want.Rerun}
		j.began = clock.Read(j.set.Clock).Instant
	}
	r := j.run
	if j.find(id) == nil {
		j.runs = append(j.runs, r)
	}
	r.At, r.Order = j.now(), j.nextOrder()
	for _, before := range j.runs {
		if before != r && before.Outcome != void {
			repeats := before.Rerun && before.Tick == r.Tick && (r.Tick != 0 || r.At < before.At+before.Period)
			r.AfterLoss = before.isOpen() && !repeats // this caller has the lock now, so that run has no holder
		}
	}
	if last := j.lastTick(r); last != nil && r.Tick != 0 {
		r.Previous = last.Tick
		if j.want.Schedule != nil {
			r.Missed = ticksBetween(j.want.Schedule, time.UnixMilli(last.Tick), j.want.Tick)
		}
	}
}

// nextOrder returns the Order of a new run.
func (j *Job) nextOrder() int64 {
	order := max(j.now(), j.floor+1)
	for _, r := range j.runs {
		order = max(order, r.Order+1)
	}
	return order
}

// writeCall returns the request that writes the history and the marker, under the lock of token.
func (j *Job) writeCall(token string) backend.Call {
	w := j.prepareWrite()
	switch r := j.run; {
	case r == nil:
	case r.isCancelled():
		w.Seen = append(w.Seen, r.marker())
	case r.counts() && r.Period > 0 && j.began != clock.Instant{}:
		w.Marker, w.MarkerTTL = r.marker(), clock.CeilMillis(millis(r.Period)-j.since(j.began))
		if w.MarkerTTL <= 0 {
			w.Marker, w.MarkerTTL = "", 0 // nor does the longer period come back that this run has replaced
		}
	}
	return j.call(token, w)
}

// Withdraw takes back the run of a lease that nobody was given, and waits for no node. It returns whether there was a
// run that nodes may have recorded. If the lease has expired nothing is written, and the next Begin of this Job does it.
func (j *Job) Withdraw(token string) (recorded bool) {
	r := j.run
	if r == nil {
		j.repairNodes()
		return false
	}
	r.Outcome = void
	j.broadcast(j.writeCall(token))
	j.run = nil
	return true
}

// Resume returns the Job of a run that a ticket has brought from another process.
func Resume(set *nodeset.Set, name, bucket string, run Run) *Job {
	j := NewJob(set, name, bucket, Want{})
	j.run, run.Outcome = &run, HandedOn
	return j
}

func (j *Job) lock()   { j.busy <- struct{}{} }
func (j *Job) unlock() { <-j.busy }

// Record returns the run of the lease.
func (j *Job) Record() Run {
	j.lock()
	defer j.unlock()
	r := *j.run
	r.Outcome = cmp.Or(r.Outcome, Running)
	return r
}

// Conclude gives the run an outcome, unless it has one that outranks it. Save writes it.
func (j *Job) Conclude(outcome Outcome, reason string) {
	j.lock()
	defer j.unlock()
	if r := j.run; outcome.outranks(r.Outcome) {
		r.Outcome, r.Reason, r.End, j.unsaved = outcome, reason, j.set.Clock.Now().UnixMilli(), true
	}
}

// Save writes the outcome of the run to a majority, under the lock of token, unless that is done.
func (j *Job) Save(ctx context.Context, token string) error {
	j.lock()
	defer j.unlock()
	if !j.unsaved {
		return nil
	}
	if !j.isKnown() { // a ticket has brought the run
		if err := j.refresh(ctx); err != nil {
			return err
		}
		if stored := j.find(j.run.ID); stored != nil {
			stored.absorb(j.run)
			j.run = stored
		}
	}
	err := j.save(ctx, token)
	j.unsaved = err != nil
	return err
}

// save writes the history to a majority. A node in quarantine counts here, since nothing is concluded from its answer.
func (j *Job) save(ctx context.Context, token string) error {
	for range maxRounds {
		err := j.exchange(ctx, j.writeCall(token), func(a *node.Answer) bool { return a.Code == backend.OK || a.Code == backend.Other })
		if err != nil || j.noMajority(j.answers, hasWritten) == nil {
			return err
		}
	}
	return j.noMajority(j.answers, hasWritten)
}

// Reset ends the period that is in force, and cancels ticks that are far ahead of the nodes' clocks, under the lock of
// token. It returns which of the two there was.
func (j *Job) Reset(ctx context.Context, token string) (period, tick bool, err error) {
	if err := j.refresh(ctx); err != nil {
		return false, false, err
	}
	for _, p := range j.periods() {
		if j.find(p.run.ID) == nil {
			p.run.Order = j.nextOrder()
			j.runs = append(j.runs, p.run)
		}
		p.run.Reset, period = true, true
	}
	for _, r := range j.runs {
		if r.Tick != 0 && !r.isCancelled() && j.ahead(r.Tick) > MaxTickAhead {
			r.Misdated, tick = true, true
		}
	}
	if period || tick {
		err = j.save(ctx, token)
	}
	return period && err == nil, tick && err == nil, err
}
