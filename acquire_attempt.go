package redlock

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/token"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file has the steps of runRound (redlock.go), and turns an attempt that has won into a lease.

// attempt is a token that has not won yet. It contains the driver of the lease that it may become, so that both take
// one allocation. The driver has no reference to the attempt.
type attempt struct {
	leaseDriver
	noWait    bool       // the call does not wait for a holder
	splitVote *splitVote // nil unless the vote was split
}

// attemptPlan is what an attempt has to know of its call.
type attemptPlan struct {
	name    string
	token   string        // that of an earlier part, or "" for a new one
	several []string      // the locks of a multi-lock
	ticket  *token.Ticket // the ticket to redeem, or nil
	turn    *token.Turn   // nil if the attempt ignores the queue
	split   *splitVote    // the split vote from which the call has backed off, or nil
	shared  bool          // the call is a reader
	noWait  bool          // the call does not wait for a holder
	hidden  bool          // the lease is hidden from the hooks until it is admitted
}

// countVotes waits until the round is decided, also through a split vote. It returns ctx.Err() if ctx ends first.
func (a *attempt) countVotes(ctx context.Context, settleBy time.Time) error {
	ctxErr := a.awaitVerdict(ctx)
	for ctxErr == nil && a.retrySplitVote(ctx, settleBy) {
		ctxErr = a.awaitVerdict(ctx)
	}
	return ctxErr
}

// awaitVerdict waits until the round is decided. After the node timeout it decides the round without the silent
// nodes. It returns ctx.Err() if ctx ends first.
func (a *attempt) awaitVerdict(ctx context.Context) error {
	if err := a.await(ctx); err != nil {
		return err
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	a.state.ExpireAcquire()
	return nil
}

// decide turns the attempt into a lease if it has a quorum and is still valid. Otherwise it fails the attempt and
// returns the reason. ctxErr is non-nil if ctx ended during the round.
func (a *attempt) decide(ctx context.Context, ctxErr error) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	defer a.recycleSignal()

	s := &a.state
	hasQuorum := s.Round.Verdict == vote.Won
	if hasQuorum && ctxErr == nil {
		ctxErr = ctx.Err() // a caller that did the I/O itself has not checked ctx yet
	}

	// Win checks the validity: a quorum that came too late gives no lease.
	mayWin := hasQuorum && ctxErr == nil && s.IsFenced()
	if mayWin {
		if won := s.Win(clock.Read(a.l.settings.clock)); won {
			return nil
		}
	}

	s.Fail()
	switch {
	case ctxErr != nil && hasQuorum:
		return &diag.Ended{Ctx: ctxErr, Cause: context.Cause(ctx)}
	case ctxErr != nil:
		return &diag.Ended{Ctx: ctxErr, Cause: context.Cause(ctx), Verdict: a.roundError(nil)}
	case !hasQuorum:
		return a.roundError(nil)
	case !s.IsFenced():
		return a.roundError(errNoFence)
	}
	return a.roundError(errLate)
}

// newAttempt returns an attempt with a new token. opts must not be modified afterwards.
func (l *Locker) newAttempt(p *attemptPlan, opts *lockSettings) *attempt {
	a := &attempt{noWait: p.noWait}
	a.init(l, p.name, opts)
	if p.token != "" {
		a.state.ID = p.token
	}
	a.state.Shared = p.shared
	a.state.Turn = p.turn
	a.hiddenFromHooks = p.hidden

	if p.split != nil {
		// The deadline and the dead tokens carry over, so that one deadline bounds all attempts of a split vote.
		a.splitVote = &splitVote{dead: p.split.dead, until: p.split.until}
	}
	if p.several != nil {
		a.state.JoinNames(l.settings.prefix, p.several)
	}
	if p.ticket != nil {
		a.state.Redeem(p.ticket)
	}
	return a
}

// asDriver returns the driver of the lease that the attempt has become.
func (a *attempt) asDriver() *leaseDriver { return &a.leaseDriver }

// start starts renewing a lease that was won. w is the place of its call in a line, or nil. If lengthens is set, start
// also gives long keys their whole TTL. After an error the attempt has been undone.
func (a *attempt) start(ctx context.Context, w *waiter, lengthens bool) error {
	// Other callers of this Locker now wait for a release or a hand-over. They cannot do so behind a mutex of package
	// redsync, which another process may unlock.
	if a.opts.byValue == nil && !a.isCopy() {
		a.l.lines.AddHolder(&a.inLine, w)
	}
	a.startScheduling()

	var err error
	if lengthens {
		err = a.lengthenUnreported(ctx)
	}
	return a.confirmValid(err)
}

// startScheduling adds the lease to the scheduler, which renews it and ends it on time.
func (a *attempt) startScheduling() {
	a.l.lists.RecordVote() // starts the periodic check that all clients list the same servers

	a.mu.Lock()
	defer a.mu.Unlock()
	a.scheduled = true
	a.schedule()
}

// lengthenUnreported is lengthen for an attempt that has no admission to hide it from the hooks.
func (a *attempt) lengthenUnreported(ctx context.Context) error {
	const gen = 0 // no caller has had the lease, so there was no hand-over
	a.setReported(gen, false)
	err := a.lengthen(ctx, gen)
	a.setReported(gen, err == nil)
	return err
}

// confirmValid checks the validity once more, just before Acquire returns, since the process may have been paused after
// the vote. If the lease has expired, the Locker is stopping or err is set, it undoes the attempt and returns an error.
func (a *attempt) confirmValid(err error) error {
	a.mu.Lock()
	usable := a.state.IsAlive(clock.Read(a.l.settings.clock).Instant) && !a.l.isStopping() //mutant:WonLate true
	if !usable && err == nil {
		err = a.roundError(errLate)
	}
	if err == nil {
		a.mu.Unlock()
		return nil
	}
	a.fail()
	//mutant:RaceLockedUndo a.undo()
	a.mu.Unlock()

	a.giveBack()
	return err
}

// cancelAttempt ends an attempt that gives no lease, whether or not it has won.
func (a *attempt) cancelAttempt() {
	a.mu.Lock()
	a.fail()
	a.mu.Unlock()
	a.giveBack()
}

// fail ends the token. a.mu must be held.
func (a *attempt) fail() {
	a.state.Fail()
	a.l.sched.Drop(&a.due)
}

// giveBack deletes the keys of an attempt that has failed, and lets this Locker's waiters go on. a.mu must not be held.
func (a *attempt) giveBack() {
	a.undo()
	a.l.lines.RemoveHolder(&a.inLine)
}

// adopt is runRound and start for keys that already have the value of the attempt. A failure is not undone, because the
// keys may belong to a holder in another process.
func (a *attempt) adopt(ctx context.Context) error {
	l := a.l
	a.state.RoundStart = clock.Read(l.settings.clock)
	for i, v := range l.nodes.Voters {
		extend := node.Call{
			Op: backend.Extend, Node: int32(i), Token: &a.state.Token, TTL: a.state.TTL,
			Sink: adoption{&a.leaseDriver}, Patient: true, OnlyMine: a.state.OnlyMine,
		}
		v.Submit(&extend, a.state.RoundStart, false)
	}
	if err := a.decide(ctx, a.awaitVerdict(ctx)); err != nil {
		//mutant:AdoptionUndone a.undo()
		return err
	}

	// A node with a foreign seal may still answer extends, but no new lease may begin.
	if err := l.nodes.Deployment.ForeignError(); err != nil {
		return err
	}

	a.startScheduling()
	if err := a.lengthenUnreported(ctx); err != nil {
		a.recordLeak() // nobody gets the lease: this stops its refreshes, and leaves the keys
		return err
	}
	return nil
}

// adoption counts the answers to the extends of adopt as the votes of an acquire.
type adoption struct{ driver *leaseDriver }

// Answered passes the answer of one node to the driver as a vote.
func (d adoption) Answered(c *node.Call, answer *node.Answer) {
	d.driver.Answered(&node.Call{Op: backend.Acquire, Node: c.Node}, protocol.AdoptionVote(answer))
}

// wasSent reports whether the attempt may have left a key on node i.
func (a *attempt) wasSent(i int) bool { return a.l.nodes.Voters[i].WasSent(&a.state.Token) }
