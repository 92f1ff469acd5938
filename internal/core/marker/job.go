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

// This file records the runs of a job, so that several hosts run it only once. An acquire (acquire_steps.go in
// package redlock) calls Check before it takes the lock, and Begin once it holds the lock. It calls Withdraw if it
// returns no lease after all. The lease records the outcome with Conclude and Save.

// Want describes the run that a caller asks for.
type Want struct {
	Period   time.Duration // 0 for none
	Tick     time.Time     // zero for none
	Schedule Schedule      // used to count missed ticks; may be nil
	Queued   time.Duration // for how long the run was due before the call, as in a scheduler's queue
	Rerun    bool          // only a successful run uses up the tick or period
	Label    string
}

// tick returns the tick in Unix milliseconds, or 0 if there is none.
func (w *Want) tick() int64 {
	if w.Tick.IsZero() {
		return 0
	}
	return w.Tick.UnixMilli()
}

// Job manages the run records of a job for one call, and afterwards for that call's lease. Only the methods used by the
// lease (Record, Conclude, Save and Unsaved) are safe for concurrent use.
type Job struct {
	view
	want Want
	zone *time.Location // of want.Schedule; nil if that shows none

	// busy is the mutex of the lease's methods. Save holds it while it waits for the nodes. Unlike a sync.Mutex, a
	// channel lets the virtual time of testing/synctest pass while another goroutine is blocked on it.
	busy chan struct{}

	calledAt      clock.Instant // when the call began
	calledAtNodes int64         // calledAt by the nodes' clocks; 0 if they did not answer the first read
	endedBefore   []string      // the IDs of the runs that already had an outcome at the first read
	metOutage     bool          // the call has waited for a quorum
	awaited       *Run          // the run for the end of whose period the call has waited, or nil

	run     *Run          // the caller's own run; nil before addOwnRun and after Withdraw
	began   clock.Instant // the start of run; zero if the run came with a ticket
	unsaved bool          // run has an outcome that a majority has not stored yet
	saveErr error         // the first error of Save since its last success; a later try may only have been cut short

	// A withdrawal needs these, since the answers to a write may be missing.
	counted   string        // the last history that was sent while run counted
	earlier   period        // the period of another run that was in force at addOwnRun, if any
	earlierAt clock.Instant // when earlier had its remaining time
}

// NewJob returns the Job for one call.
func NewJob(set *nodeset.Set, name, bucket string, want Want) *Job {
	return &Job{
		view: newView(set, name, bucket), want: want, zone: zoneOf(want.Schedule, want.Tick),
		busy: make(chan struct{}, 1), calledAt: clock.Read(set.Clock).Instant,
	}
}

// NoteOutage records that the call has waited for a quorum. A period that has ended meanwhile then still refuses it.
func (j *Job) NoteOutage() { j.metOutage = true }

// Check reads the records without holding the lock. It returns a Refusal only if a majority shows the conflicting run;
// a run on fewer nodes may still be withdrawn, so Begin decides. It returns an error only if the tick is too far from
// the nodes' clocks, or in another time zone.
func (j *Job) Check(ctx context.Context) (*Refusal, error) {
	return j.firstRefusal(func() (*Refusal, error) { return j.check(ctx) })
}

// firstRefusal runs step at each place of the records, until it refuses the caller or fails.
func (j *Job) firstRefusal(step func() (*Refusal, error)) (refusal *Refusal, err error) {
	for range j.eachPlace {
		refusal, err = step()
		if refusal != nil || err != nil {
			break
		}
	}
	return refusal, err
}

// check is Check at one place.
func (j *Job) check(ctx context.Context) (*Refusal, error) {
	// A failed read is no error here, since Begin decides under the lock. The first read dates the caller's arrival, by
	// which a run may refuse it even after the run's period (hasWaitedPastPeriod).
	first := j.answers == nil
	err := j.refresh(ctx)
	if err == nil && first {
		j.calledAtNodes = j.now()
		for _, r := range j.runs {
			if r.Outcome != "" {
				j.endedBefore = append(j.endedBefore, r.ID)
			}
		}
	}

	if err := cmp.Or(j.checkTick(), j.checkZone()); err != nil {
		return nil, err
	}

	refusal := j.refusal("") // the caller has no token yet
	if refusal == nil {
		return nil, nil //nolint:nilnil // no run is in the way
	}

	showsRun := func(r *Recorded) bool {
		return strings.Contains(r.Marker, refusal.Run.ID) || strings.Contains(r.History, refusal.Run.ID)
	}
	if j.countNodes(showsRun) < j.set.Majority {
		return nil, nil //nolint:nilnil // the run may still be withdrawn
	}

	// A caller in the middle of the period shows that the hosts follow no schedule. The history notes that, so that
	// later callers are not reported as off schedule.
	if r := j.find(refusal.Run.ID); r != nil && refusal.midPeriod {
		r.Polled = true
	}
	j.repairNodes()
	return refusal, nil
}

// A run may last a long time, so waiters check the records periodically, with pauses that double from firstCheck to
// lastCheck. A pause starts after the last answer, so it does not limit the round-trip time.
const (
	firstCheck = time.Second
	lastCheck  = time.Minute
)

// Await checks the records until another run refuses the caller. It runs beside the caller's wait for the lock, which a
// refusal ends. It returns nil when ctx ends or the Set is closed.
func (j *Job) Await(ctx context.Context) *Refusal {
	for d := firstCheck; j.set.Pause(ctx, d); d = min(2*d, lastCheck) {
		// An error of Check is ignored here, since Begin returns it again.
		if refusal, _ := j.Check(ctx); refusal != nil {
			return refusal
		}
	}
	return nil
}

// FindOverdue returns the lock's holder if it has held the lock since before the caller's period or tick, or cannot be
// dated, as readers cannot. It returns nil otherwise, and if no majority answers. It explains an acquire that has
// failed because the lock is held, perhaps at its deadline. So it reads the records again even if ctx has ended, which
// takes one round.
func (j *Job) FindOverdue(ctx context.Context) *Overdue {
	for range j.eachPlace {
		if err := j.refresh(context.WithoutCancel(ctx)); err != nil {
			return nil
		}
		if holder := j.overdue(); holder != nil {
			return holder
		}
	}
	return nil
}

// maxRounds limits the rounds of one write. A write takes one round, and a second if a node showed something new. Only
// repairs by other callers can force more.
const maxRounds = 5

// Begin records the run with the given id, unless another run refuses it. token must hold the lock. Begin takes one
// round if nothing has changed since Check. Unless both results are nil, the caller must call Withdraw.
func (j *Job) Begin(ctx context.Context, token, id string) (*Refusal, error) {
	return j.firstRefusal(func() (*Refusal, error) { return j.begin(ctx, token, id) })
}

// begin is Begin at one place.
func (j *Job) begin(ctx context.Context, token, id string) (*Refusal, error) {
	hasStored := func(a *node.Answer) bool { return isEligible(a) && hasWritten(a) }
	for range maxRounds {
		err := cmp.Or(j.checkTick(), j.checkZone())
		if err != nil {
			return nil, err
		}

		// A write needs the nodes' time, which isKnown reports. A refusal is checked by a new read, since its run may
		// have been withdrawn.
		if j.isKnown() && j.refusal(token) == nil {
			j.addOwnRun(token, id)
			j.noteEarlierPeriod()
			err = j.exchange(ctx, j.writeCall(token), isHolding)
			j.noteWrite(j.answers)
		} else {
			err = j.refresh(ctx)
		}

		// The answers show the records as they were before the write, so this finds a run that only one node remembers.
		refusal := j.refusal(token)
		//mutant:UnjudgedRecord if j.run != nil { refusal = nil }
		if refusal != nil || err != nil {
			return refusal, err
		}

		// Another round is needed if nodes had records that the write had not seen. The same holds if a node's history
		// was trimmed beyond the run's Order, so that the merge has dropped the run.
		if j.noMajority(j.answers, hasStored) == nil && j.find(id) != nil {
			return nil, nil //nolint:nilnil // the run has begun
		}
	}

	// The second error is for a run that a majority has stored, but that the last merge has dropped.
	return nil, cmp.Or(j.noMajority(j.answers, hasStored), j.set.NoMajority(j.name, 0, nil))
}

// ThisProcess returns the host name and the process ID, which identify who ran a job even if the lease has no label.
var ThisProcess = sync.OnceValue(func() string {
	host, _ := os.Hostname() // the process ID alone is still useful
	return strings.TrimSpace(fmt.Sprint(host, " pid ", os.Getpid()))
})

// addOwnRun adds the caller's run to the local history, or updates it from what the nodes have shown since.
func (j *Job) addOwnRun(token, id string) {
	if j.run == nil {
		j.run = &Run{ID: id, Holder: token, Label: j.want.Label, Host: ThisProcess(), Period: j.want.Period.Milliseconds(), Tick: j.want.tick(), Rerun: j.want.Rerun}
		j.began = clock.Read(j.set.Clock).Instant
		j.datePeriod(j.run)
		j.noteZone(j.run)
	}

	r := j.run
	if j.find(id) == nil {
		j.runs = append(j.runs, r)
	}
	r.Order = j.nextOrder()

	// The runs are sorted, so the last one before r decides. This caller holds the lock, so an open run has lost it.
	for _, before := range j.runs {
		if before != r && before.Outcome != void {
			withinPeriod := r.At < before.At+before.Period
			sameTickOrPeriod := before.Tick == r.Tick && (r.Tick != 0 || withinPeriod)
			repeats := before.Rerun && sameTickOrPeriod
			r.AfterLoss = before.isOpen() && !repeats
		}
	}

	if last := j.lastTick(r); last != nil && r.Tick != 0 {
		r.Previous = last.Tick
		if j.want.Schedule != nil {
			r.Missed = ticksBetween(j.want.Schedule, time.UnixMilli(last.Tick), j.want.Tick)
		}
	}
}

// noteEarlierPeriod remembers another run's period that is still in force, for a withdrawal to restore. Such a period
// does not refuse a caller whose own period is shorter, or who has none.
func (j *Job) noteEarlierPeriod() {
	for _, p := range j.periods() {
		if p.run != j.run {
			j.earlier = p
			j.earlierAt = clock.Read(j.set.Clock).Instant
			return
		}
	}
}

// restoreEarlierPeriod gives w the marker of j.earlier, if that period still lasts and w has no other marker.
func (j *Job) restoreEarlierPeriod(w *RecordWrite) {
	if j.earlier.run == nil || w.Marker != "" {
		return
	}

	r := j.runOf(j.earlier.marker)
	left := (j.earlier.left - j.since(j.earlierAt)).Truncate(time.Millisecond)
	if left > 0 && !r.Reset && !r.isCancelled() {
		w.Marker = j.earlier.marker
		w.MarkerTTL = left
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

// writeCall returns the call that writes the history and the period's marker if token holds the lock.
func (j *Job) writeCall(token string) backend.Call { return j.call(token, j.prepareRunWrite()) }

// prepareRunWrite is prepareWrite with the marker that the caller's run needs.
func (j *Job) prepareRunWrite() *RecordWrite {
	w := j.prepareWrite()
	switch r := j.run; {
	case r == nil: // Reset writes without a run of its own
	case r.isCancelled():
		// The nodes may have the run's marker and history although no answer has shown them.
		w.Seen = append(w.Seen, r.marker(), polledStamp(j.counted, r.ID))
		j.restoreEarlierPeriod(w)
	case r.counts() && r.Period > 0 && j.began != clock.Instant{}:
		j.counted = w.History
		w.Marker = r.marker()
		w.MarkerTTL = clock.CeilMillis(millis(r.Period) - j.since(j.began))
		if w.MarkerTTL <= 0 {
			// The run's period is over. A longer period that the run has replaced must not come back either.
			w.Marker = ""
			w.MarkerTTL = 0
		}
	}
	return w
}

// Withdraw gives the outcome void (not Withdrawn) to the run of an attempt that returns no lease, without waiting for
// the nodes. It reports whether there was a run that nodes may have recorded. The next Begin of this Job voids it too.
// Without such a run, Withdraw only copies the records to the nodes that lack some.
func (j *Job) Withdraw(token string) (recorded bool) {
	r := j.run
	if r == nil {
		j.repairNodes()
		return false
	}

	r.Outcome = void
	j.undo(token, j.prepareRunWrite())
	j.run = nil
	return true
}

// Resume returns the Job for a run that another process has passed on in a ticket.
func Resume(set *nodeset.Set, name, bucket string, run Run) *Job {
	j := NewJob(set, name, bucket, Want{})
	j.run = &run
	run.Outcome = HandedOn
	return j
}

func (j *Job) lock()   { j.busy <- struct{}{} }
func (j *Job) unlock() { <-j.busy }

// Record returns a copy of the lease's run.
func (j *Job) Record() Run {
	j.lock()
	defer j.unlock()

	r := *j.run
	r.Outcome = cmp.Or(r.Outcome, Running)
	return r
}

// Conclude sets the run's outcome, unless the current outcome outranks it. Save writes it to the nodes.
func (j *Job) Conclude(outcome Outcome, reason string) {
	j.lock()
	defer j.unlock()

	if r := j.run; outcome.outranks(r.Outcome) {
		r.Outcome = outcome
		r.Reason = reason
		r.End = j.set.Clock.Now().UnixMilli()
		j.unsaved = true
	}
}

// Save writes the run's outcome to a majority, unless it is already saved. token must hold the lock. If it fails to
// write the outcome Withdrawn (Lease.Unmark), that write stays owed to the nodes.
func (j *Job) Save(ctx context.Context, token string) error {
	j.lock()
	defer j.unlock()

	if !j.unsaved {
		return nil
	}

	var err error
	for range j.eachPlace {
		err = cmp.Or(err, j.saveOutcome(ctx, token))
	}
	if err != nil {
		if j.run.Outcome == Withdrawn {
			j.undo(token, j.prepareRunWrite())
		}
		j.saveErr = cmp.Or(j.saveErr, err)
		return err
	}

	j.unsaved = false
	j.saveErr = nil
	return nil
}

// Unsaved reports whether the run has an outcome that no majority has confirmed. cause is why Save has failed, or nil if
// it was not called.
func (j *Job) Unsaved() (unsaved bool, cause error) {
	j.lock()
	defer j.unlock()
	return j.unsaved, j.saveErr
}

// saveOutcome is one try of Save.
func (j *Job) saveOutcome(ctx context.Context, token string) error {
	// A Job from Resume has not read the history yet, and knows only the part of its run that the ticket carried.
	if !j.isKnown() {
		if err := j.refresh(ctx); err != nil {
			return err
		}
		if stored := j.find(j.run.ID); stored != nil {
			stored.absorb(j.run)
			j.run = stored
		}
	}

	return j.save(ctx, token)
}

// save writes the history to a majority. A node in quarantine counts here, since no decision depends on its answer.
func (j *Job) save(ctx context.Context, token string) error {
	for range maxRounds {
		// Other means that the node has records which the write had not seen. exchange merges them for the next round.
		err := j.exchange(ctx, j.writeCall(token), func(a *node.Answer) bool { return a.Code == backend.OK || a.Code == backend.Other })
		if err != nil || j.noMajority(j.answers, hasWritten) == nil {
			return err
		}
	}
	return j.noMajority(j.answers, hasWritten)
}

// Cleared says what Reset has ended.
type Cleared struct{ Period, Tick, Zone bool }

// Reset is an operator's way to let a job run again. It ends the current period, cancels ticks that are far ahead of the
// nodes' clocks, and lets the next run choose the time zone. token must hold the lock.
func (j *Job) Reset(ctx context.Context, token string) (cleared Cleared, err error) {
	for range j.eachPlace {
		if err := j.reset(ctx, token, &cleared); err != nil {
			return Cleared{}, err
		}
	}
	return cleared, nil
}

// reset is Reset at one place. It adds what it ends to cleared.
func (j *Job) reset(ctx context.Context, token string, cleared *Cleared) error {
	if err := j.refresh(ctx); err != nil {
		return err
	}

	for _, p := range j.periods() {
		// A run in data of 0.2 has only a marker. It joins the history, so that the reset also overrides that marker
		// on a node that misses this write.
		if j.find(p.run.ID) == nil {
			p.run.Order = j.nextOrder()
			j.runs = append(j.runs, p.run)
		}
		p.run.Reset = true
		cleared.Period = true
	}

	for _, r := range j.runs {
		if r.Tick != 0 && !r.isCancelled() && j.ahead(r.Tick) > MaxTickAhead {
			r.Misdated = true
			cleared.Tick = true
		}
		if r.bindsZone() {
			r.ZoneReset = true
			cleared.Zone = true
		}
	}

	if *cleared == (Cleared{}) {
		return nil
	}
	return j.save(ctx, token)
}

// Scheduled is what an integration for a scheduler asks of an acquire.
type Scheduled struct {
	QuorumWait time.Duration // for how long a job with run records waits for a quorum, unless it has an option of its own
	Advice     string        // is added to the error of such a wait that has run out; may be empty
}
