package node

import (
	"errors"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file builds a pipeline's batches. replies.go processes their replies.

// NearLink is the round-trip time up to which only one batch is in flight at a time. On so fast a link, the write and
// the closing check are a large part of the cost, so calls finish sooner if they wait and share the next batch. On a
// slower link each call is sent immediately.
const NearLink = 300 * time.Microsecond

// spareBatches is how many batches a pipeline keeps for reuse.
const spareBatches = 8

// Batch is a group of calls that are sent in one write, and their replies. It contains, in this order and each only if
// needed: a connection check, kills, owed deletes, the callers' calls, a purge, a seal, and the closing check.
type Batch struct {
	Calls   []backend.Call
	Replies []backend.Reply // filled in by the driver
	Out     []*Call         // the callers' calls; Out[i] corresponds to Calls[outAt+i]

	sentAt      clock.Instant
	isGreeting  bool          // the batch is only the connection check of a new connection
	hasHello    bool          // Calls[0] is a connection check
	followsLate bool          // the batch was sent after a late reply
	alone       bool          // no other batch was in flight on the connection
	unprobed    bool          // the batch would have waited for a probe, had the server been known to take part in replication
	purges      bool          // the call after the callers' calls purges the ledger
	cleansUp    bool          // the batch has kills or owed deletes
	owed        []*owedDelete // the owed deletes, whose calls start at owedAt
	results     []Result

	owedAt, outAt   int
	sealAt, checkAt int // indexes in Calls; -1 if absent
}

// newBatch returns an empty batch.
func (p *Pipeline) newBatch() *Batch {
	if len(p.spare) == 0 {
		return &Batch{sealAt: -1, checkAt: -1}
	}
	b := p.spare[len(p.spare)-1]
	p.spare = p.spare[:len(p.spare)-1]
	return b
}

// recycle keeps a batch for reuse, after its results have been delivered.
func (p *Pipeline) recycle(b *Batch) {
	if len(p.spare) == spareBatches {
		return
	}
	clear(b.Calls) // do not keep the strings of old batches alive
	clear(b.Replies)
	clear(b.Out)
	clear(b.owed)
	clear(b.results)
	*b = Batch{Calls: b.Calls[:0], Replies: b.Replies[:0], Out: b.Out[:0], owed: b.owed[:0], results: b.results[:0], sealAt: -1, checkAt: -1}
	p.spare = append(p.spare, b)
}

// send marks a batch as in flight, and returns the step that sends it.
func (p *Pipeline) send(b *Batch, now clock.Moment) Step {
	if ledgerKey := p.n.Deployment.LedgerKey; ledgerKey != "" {
		for i := range b.Calls {
			b.Calls[i].LedgerKey = ledgerKey
		}
	}
	b.Replies = slices.Grow(b.Replies, len(b.Calls))[:len(b.Calls)]
	b.sentAt, b.followsLate, b.alone = now.Instant, p.slow, len(p.out) == 0 && p.n.Kind != Bucket
	p.out = append(p.out, b)
	p.inFlight += len(b.Out)
	return Step{Want: WantSend, Batch: b}
}

// isNear reports whether the link is so fast that only one batch is in flight at a time (see NearLink).
func (p *Pipeline) isNear() bool { return p.n.pace.rtt.least() <= NearLink }

// hasRoom reports whether another batch may be sent now.
func (p *Pipeline) hasRoom() bool {
	if len(p.out) == 0 {
		return true
	}
	return !p.isNear() && len(p.out) < backend.MaxBatches && p.inFlight < maxInFlight
}

// nextBatch returns the next step of an open pipeline.
func (p *Pipeline) nextBatch(now clock.Moment) Step {
	n := p.n
	if n.isInquiryDue(now) && !p.closing {
		return n.beginInquiry()
	}
	if !p.hasRoom() {
		return Step{}
	}
	p.beginOwedRetry(now)
	testsPace := p.slow && !p.closing
	purges := !p.closing && n.isPurgeDue(now, len(p.queue) > 0)
	observes, seals := n.wantsCheck(now) || testsPace || purges, n.wantsSeal(now)
	checksNow := observes && len(p.out) == 0
	hasUpkeep := seals || p.hasCatchUpCalls() || checksNow
	switch {
	case !p.hasSendable() && !hasUpkeep:
		p.catchesUp = false
		return Step{}
	case p.isConfirmDue(now):
		p.confirming, p.confirmAt = true, now.Mono+n.confirmEvery()
		n.address.probedAt = now.Instant
		return Step{Want: WantConfirm}
	case p.mustAwaitConfirmation(now) && !p.closing: // during Close, releases are sent anyway, and no vote counts
		p.limitProbeWait(now)
		return Step{}
	}
	b := p.newBatch()
	b.unprobed = n.Kind == Plain && p.lacksProbe(now)
	if p.helloAt == (clock.Instant{}) || now.Since(p.helloAt) > factsAge {
		p.addHello(b, now)
	}
	if p.isCleanupDue() {
		p.addOwed(b, now)
	}
	p.catchesUp = false
	votes, cancelled := p.addWaiting(b, now)
	b.purges = purges
	if purges {
		b.Calls = append(b.Calls, n.beginPurge(now))
	}
	if seals {
		b.sealAt, b.Calls = len(b.Calls), append(b.Calls, n.beginSeal(now))
	}
	if votes || observes {
		b.checkAt, b.Calls = len(b.Calls), append(b.Calls, n.closingCheck(b.hasHello))
	}
	if len(b.Calls) == 0 {
		p.recycle(b)
		return Step{Cancelled: cancelled}
	}
	step := p.send(b, now)
	step.Cancelled = cancelled
	return step
}

// hasCatchUpCalls reports whether a fresh connection has a connection check, kills or owed deletes to send.
func (p *Pipeline) hasCatchUpCalls() bool {
	if !p.catchesUp {
		return false
	}
	return p.helloAt == clock.Instant{} || len(p.lost)+len(p.owed.of) > 0
}

// isCleanupDue reports whether the next batch carries the kills and owed deletes, if there are any.
func (p *Pipeline) isCleanupDue() bool {
	if p.cleaningUp {
		return false
	}
	return len(p.queue) > 0 || p.catchesUp || p.slow
}

// addWaiting moves calls from the queue into b. It returns whether any of them needs the closing check, and the answers
// to those that no longer need to be sent.
func (p *Pipeline) addWaiting(b *Batch, now clock.Moment) (check bool, cancelled []Result) {
	quarantined := p.n.QuarantineAnswer(now) // the quarantine may have been detected after the calls were queued
	seen, held, heldRequeued := 0, 0, 0
	b.outAt = len(b.Calls)
	for _, c := range p.queue {
		if len(b.Out) == maxBatch {
			break
		}
		seen++
		switch {
		case p.holdsBack(c, held > 0):
			p.queue[held] = c
			held++
			if seen <= p.requeued {
				heldRequeued++
			}
		case c.Op == backend.Acquire && quarantined != nil:
			cancelled = append(cancelled, Result{c, *quarantined})
		case !p.isNeedless(c):
			check = p.add(b, c, now) || check
		case c.Op == backend.Release:
			cancelled = append(cancelled, Result{c, Answer{Code: backend.Gone}})
		default:
			cancelled = append(cancelled, Result{c, Answer{Vote: vote.Failed, Err: ErrCancelled}})
		}
	}
	p.queue, p.requeued = slices.Delete(p.queue, held, seen), max(0, p.requeued-seen)+heldRequeued
	return check, cancelled
}

// ErrCancelled is the error of a call that was not sent because its attempt or lease had ended.
var ErrCancelled = errors.New("not sent: the attempt had already ended")

// isNeedless reports whether a call must not, or need not, be sent any more.
func (p *Pipeline) isNeedless(c *Call) bool {
	if c.Token == nil {
		return false
	}
	if c.Op == backend.Extend && c.Seq < c.Token.Newest.Load() {
		return true
	}
	switch c.Op {
	case backend.Acquire, backend.Extend, backend.Raise, backend.Ticket:
		return c.Token.Ended.Load() //mutant:SendsAfterEnd false // promise P8, checked just before the bytes are written
	case backend.Release:
		return c.Undo && !c.Token.Sent[p.n.Index]
	}
	return false
}

// add appends c to the batch, and reports whether c needs the closing check.
func (p *Pipeline) add(b *Batch, c *Call, now clock.Moment) (check bool) {
	b.Out = append(b.Out, c)
	if c.Own != nil {
		b.Calls = append(b.Calls, *c.Own)
		k := &b.Calls[len(b.Calls)-1]
		p.n.AddTermAndOrigin(k, now.Instant)
		k.Resumed = c.resumed
		return c.needsClosingCheck()
	}
	t := c.Token
	k := backend.Call{Op: c.Op, Key: t.Key, Token: t.ID, LabelKey: t.LabelKey, Also: t.AlsoKeys(), Shared: t.Shared}
	switch c.Op {
	case backend.Acquire:
		k.TTL, k.Label, k.Repeated = c.TTL, t.Label, c.retried //mutant:RepeatRefused false
		if t.Shared {
			k.ClaimKey = backend.ClaimPrefix + t.Key
		}
		//mutant:JoinsReaders k.Shared = true
		if t.Redeems != nil {
			k = p.n.Deployment.takeCall(t, c.TTL)
		}
		if f := t.Proposal; f != nil {
			k.Fencing = backend.Fencing{FenceKey: f.Key, Fence: f.Propose, Block: f.Block, FenceTTL: f.Keep}
			//mutant:BlockStart k.Block = 1
		}
		if turn := t.Turn; turn != nil {
			k.Queue = backend.Queue{QueueKey: t.QueueKey, EndsKey: t.EndsKey, InTurn: true, Who: turn.Who, Number: turn.Number}
		}
		t.Sent[p.n.Index] = true
		check = true
	case backend.Raise:
		f := t.Proposal
		k.Fencing = backend.Fencing{FenceKey: f.Key, Fence: f.Value, FenceTTL: f.Keep, Limit: f.Limit}
		//mutant:FarWriteBack k.Limit = 1 << 53
		check = true
	case backend.Extend:
		k.TTL, k.Label, k.MarkKey = c.TTL, t.Label, backend.MarkKey(t.Key, t.ID)
		if c.OnlyMine { //mutant:AdoptsAbsent false
			k.MarkKey = t.Key
		}
		if c.TTL > p.n.Deployment.MaxTTL {
			t.LongUntil.Store(max(t.LongUntil.Load(), int64(now.Mono+c.TTL)))
		}
		k.NotAfter = p.n.notAfter(now.Instant)
		//mutant:NoBreakMark k.MarkKey = ""
		//mutant:ExtendsFirst k.Also = nil
		t.Sent[p.n.Index] = true
		check = true
	case backend.Release:
		k.KeepFor, k.MaxTTL = t.KeepFor(now.Mono), p.n.Deployment.MaxTTL
		if !c.Undo { //mutant:UndoWakes true
			k.WakeKey = t.WakeKey // undoing a failed attempt wakes no waiter and ignores the queue
			k.QueueKey, k.EndsKey, k.MarkerKey = t.QueueKey, t.EndsKey, t.CrashKey
			//mutant:ReleaseDeletes k.QueueKey = ""
		}
		if restore := p.n.Deployment.restoreCall(t); restore != nil {
			k = *restore
		}
	case OpRecheck:
		// Only the closing check is needed. The Probe is a placeholder that keeps the replies aligned with the calls.
		k = backend.Call{Op: backend.Probe, Key: t.Key}
		check = true
	}
	k.Resumed = c.resumed
	b.Calls = append(b.Calls, k)
	return check
}
