package node

import (
	"cmp"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file removes the keys that a failed release or a broken connection may have left on a server (hazard H1). They
// would block their locks on that node for a TTL. addOwed puts the kills and deletes into a batch, and readCleanup reads
// the replies.

// owedDelete is a release that the node has not confirmed: it got no reply, or was not sent because the node was down.
// The next connection sends it before any other call. This also cleans up after every write of unknown outcome, because
// a running client ends each token with a release on every node that was sent anything.
type owedDelete struct {
	Key, Token, labelKey string
	crashKey             string
	also                 []backend.Names // for AcquireAll: the locks after the first
	shared               bool
	longUntil            time.Duration // monotonic: long keys last until then, so even an idle pipeline retries; else 0
	keepUntil            time.Duration // monotonic: the lock stays taken until then (WithMinHold)
	until                time.Duration // monotonic: stop repeating the delete then; 0 until it is first answered
	answeredAt           time.Duration // monotonic: when a server last answered it for good (released.go); else 0
	expiresAt            time.Duration // monotonic: when it is forgotten (expiry.go); 0 while that is not known
	call                 *backend.Call // a ticket step or an undo to send instead of the delete
	trace                *DeleteTrace  // of the holder's release, while that is open; else nil
	resumed              bool          // its last run met NOSCRIPT
	step                 int           // with call: its number among those of the pipeline, from 1; else 0
	wasPaced             bool          // it has been answered without being settled (owedDeletes.paced)
	cancelled            bool          // another release of the token has succeeded, or it has expired
}

// isLong reports whether the delete is for long keys that may still exist, or for a record.
func (d *owedDelete) isLong() bool { return d.longUntil != 0 || d.undoesRecord() }

// owedDeletes holds a pipeline's owed deletes. It is indexed by token, because a partitioned process with ten thousand
// leases owes that many deletes at once.
type owedDeletes struct {
	// of has every delete that is owed, from add until it is done, cancelled or dropped. Each is also either in list or in
	// the batch in flight: take moves it there, and push brings it back if it must be sent again. A cancelled delete leaves
	// of at once, and list when take reaches it.
	of   map[string]*owedDelete // by token
	list []*owedDelete          // the paced ones, and then the others, oldest first

	// The first paced deletes of list wait for their allowance (paced.go). The others go into the next batch.
	paced        int
	repeats      Allowance // unused if the pipeline has siblings
	steps        int       // counts the steps that were added, for owedDelete.step
	mayPaceSteps bool      // false if no step is among the paced deletes

	// Short keys soon expire, so their deletes wait for a caller's call or a new connection. Long ones are also retried
	// by an idle pipeline: noteRetry sets retries, and beginOwedRetry clears it and moves retryAt.
	retries bool
	retryAt time.Duration // monotonic: the earliest next retry
}

// add records an owed delete, unless its token already has one.
func (ds *owedDeletes) add(d owedDelete) {
	if ds.of[d.Token] != nil {
		return
	}

	if ds.of == nil {
		ds.of = make(map[string]*owedDelete)
	}
	if len(ds.list) >= maxOwed {
		ds.dropOldest()
	}

	if d.call != nil {
		ds.steps++
		d.step = ds.steps
	}

	ds.of[d.Token] = &d
	ds.push(&d)
}

// dropOldest forgets the first delete of the list. There must be one.
func (ds *owedDeletes) dropOldest() {
	if oldest := ds.removeOldest(); !oldest.cancelled {
		delete(ds.of, oldest.Token)
	}
}

// removeOldest removes and returns the first delete of the list. There must be one.
func (ds *owedDeletes) removeOldest() *owedDelete {
	oldest := ds.list[0]
	ds.list = withoutOldest(ds.list)
	ds.paced = max(ds.paced-1, 0)
	return oldest
}

// push puts a delete at the end of the list, so that the others go first.
func (ds *owedDeletes) push(d *owedDelete) {
	ds.list = append(ds.list, d)
	ds.noteRetry(d)
}

// noteRetry makes even an idle pipeline send d, if that is long.
func (ds *owedDeletes) noteRetry(d *owedDelete) {
	ds.retries = ds.retries || d.isLong() //mutant:IdleDebts false
}

// hasUnpaced reports whether the list has a delete that is not paced, be it a cancelled one.
func (ds *owedDeletes) hasUnpaced() bool { return len(ds.list) > ds.paced }

// take removes and returns the oldest delete that is not paced, or nil if there is none.
func (ds *owedDeletes) take() *owedDelete {
	for ds.hasUnpaced() {
		d := ds.list[ds.paced]
		if ds.paced == 0 {
			ds.removeOldest() // moves no other element
		} else {
			ds.list = slices.Delete(ds.list, ds.paced, ds.paced+1)
		}

		if !d.cancelled {
			return d
		}
	}
	return nil
}

// dropCancelled removes the cancelled deletes from the list.
func (ds *owedDeletes) dropCancelled() {
	for _, d := range ds.list[:ds.paced] {
		if d.cancelled {
			ds.paced--
		}
	}
	ds.list = slices.DeleteFunc(ds.list, func(d *owedDelete) bool { return d.cancelled })
}

// cancel drops the owed delete of a token, because another release of the token has succeeded or the delete has expired.
func (ds *owedDeletes) cancel(token string) {
	if d := ds.of[token]; d != nil {
		d.cancelled = true
		delete(ds.of, token)
	}
}

// lostConn identifies a broken connection of ours. Its calls may still be in the server's buffer, and run when the
// server resumes (hazard H1).
type lostConn struct {
	ID     int64
	Addr   string
	RunID  string        // client IDs restart with the server, so after a restart ID is another client's
	until  time.Duration // if it cannot be killed: the monotonic time by which its writes have expired
	killAt time.Duration // monotonic: after a refused Kill, the earliest time of the next; else 0
	call   int           // index of its Kill in the cleanup batch; -1 for none
}

const (
	// maxOwed bounds the owed deletes of one node. The oldest is dropped first, and its key expires by its TTL.
	maxOwed = 1 << 14
	// maxLost bounds the broken connections that a pipeline remembers.
	maxLost = 8
	// owedRetryEvery is the pause before a server that has refused a kill or a long delete is asked again.
	owedRetryEvery = time.Second
)

// oweIfNeeded records c as an owed delete, if it is a release or is Owed. It is for calls that may not have run, or
// whose effect a lost connection may still reverse.
func (p *Pipeline) oweIfNeeded(c *Call, now clock.Moment) {
	if c.isLastingDelete(now) {
		p.Deployment.Demand.RecordDebt(now.Mono)
	}

	switch c.Op {
	case backend.Release, OpRecheck:
		p.oweRelease(c)
	case backend.Eval:
		p.oweUndo(c, now)
	case backend.Ticket:
		// A ticket has several steps that may be owed at once, so the token alone would not tell them apart.
		if own := *c.Own; c.Owed {
			p.owed.add(owedDelete{Token: own.From + " " + string(own.Step) + " " + own.Token, call: &own})
		}
	}
}

// rememberLost records a broken connection, to be killed later. At maxLost the two oldest are merged into one that
// cannot be killed, so that the deletes are still repeated for whatever they may write.
func (p *Pipeline) rememberLost(c lostConn) {
	c.call = -1
	if len(p.lost) == maxLost {
		p.lost = append(p.lost[:0], p.lost[1:]...)
		p.lost[0] = lostConn{RunID: p.lost[0].RunID, call: -1} //mutant:DroppedConn skip
	}
	p.lost = append(p.lost, c)
}

// beginOwedRetry makes the next batch carry the owed deletes, if their retry is due.
func (p *Pipeline) beginOwedRetry(now clock.Moment) {
	if ds := &p.owed; ds.retries && !p.cleaningUp && now.Mono >= ds.retryAt {
		ds.retries = false
		ds.retryAt = now.Mono + p.Deployment.Jitter.Shorten(owedRetryEvery)
		p.catchesUp = true
	}
}

// addOwed adds the kills of lost connections and the owed deletes to b. Only one batch in flight carries them at a time.
func (p *Pipeline) addOwed(b *Batch, now clock.Moment) {
	if len(p.lost)+len(p.owed.list)+len(p.released.due) == 0 {
		return
	}

	// Forget the connections to an earlier server process, whose IDs may now be those of other clients. Also forget
	// those that could not be killed, but whose writes have expired.
	p.lost = slices.DeleteFunc(p.lost, func(c lostConn) bool {
		ofOtherProcess := c.RunID != p.conn.RunID //mutant:KillsStrangers false
		expired := c.until != 0 && now.Mono >= c.until
		return ofOtherProcess || expired //mutant:NoKill true
	})

	// The kills come first, or a buffered acquire could still set a key after its delete.
	first := len(b.Calls)
	for i := range p.lost {
		c := &p.lost[i]
		c.call = -1
		if c.ID == 0 { // without an ID it cannot be killed
			c.until = cmp.Or(c.until, now.Mono+p.Deployment.MaxTTL)
			continue
		}
		if c.killAt != 0 && now.Mono < c.killAt {
			continue
		}
		c.call = len(b.Calls)
		b.Calls = append(b.Calls, backend.Call{Op: backend.Kill, Client: backend.Client{ClientID: c.ID, Addr: c.Addr}})
	}

	b.owed = p.takePaced(b.owed, now)
	for calls := 0; calls < maxBatch; {
		d := p.takeDelete(now)
		if d == nil {
			break
		}
		b.owed = append(b.owed, d)
		calls += d.calls()
	}

	b.owed = p.putStepsAhead(b.owed)
	b.owedAt = len(b.Calls)
	for _, d := range b.owed {
		b.Calls = d.appendCalls(b.Calls, now.Mono, p.Deployment.MaxTTL)
	}

	// The batch may have had no room for a long delete. Only a catch-up follows beginOwedRetry, so others are spared the search.
	leavesLong := p.catchesUp && slices.ContainsFunc(p.owed.list, (*owedDelete).isLong)
	p.owed.retries = p.owed.retries || len(p.released.due) > 0 || leavesLong

	b.cleansUp = len(b.Calls) > first
	p.cleaningUp = b.cleansUp
}

// readCleanup processes the replies to the kills and owed deletes in b. If all lost connections are known to be dead,
// an owed delete is done once it has been answered. If one cannot be killed (the user lacks the permission, or the
// server does not report client addresses), the deletes are repeated while the pipeline is used, for as long as a
// key written by a buffered call could live.
func (p *Pipeline) readCleanup(b *Batch, now clock.Moment) {
	p.cleaningUp = false

	// Only a confirmed kill shows that a connection can write nothing more.
	kept := p.lost[:0]
	for _, c := range p.lost {
		if c.call >= 0 {
			switch r := &b.Replies[c.call]; r.Code {
			case backend.OK:
				p.server.killRefused = nil
				continue
			case backend.Error:
				p.server.killRefused = r.Err
				c.killAt = now.Mono + owedRetryEvery
				if c.until == 0 {
					c.until = now.Mono + p.Deployment.MaxTTL
				}
			}
		}
		kept = append(kept, c)
	}
	p.lost = kept

	// While a lost connection may live, it may set a key again whose delete has just succeeded.
	unsure := len(p.lost) > 0 //mutant:ShortDebts false
	at := b.owedAt
	allDone := len(b.owed) > 0
	hasSettledPaced := false

	for _, d := range b.owed {
		replies := b.Replies[at : at+d.calls()]
		at += d.calls()

		p.traceDelete(d.trace, replies, now)
		if !d.trace.isOpen() {
			d.trace = nil
		}

		done := !slices.ContainsFunc(replies, hasNoResult)
		d.resumed = slices.ContainsFunc(replies, func(r backend.Reply) bool { return r.NoScript })
		isAnswered := replies[0].Code != backend.None
		if isAnswered {
			p.beginExpiry(d, now)
		}

		if done && d.until == 0 {
			d.until = now.Mono + p.Deployment.MaxTTL
		}
		if now.Mono > d.longUntil {
			d.longUntil = 0 // the long keys have expired, so an idle pipeline need not retry
		}

		repeats := unsure && now.Mono < d.until
		switch {
		case d.cancelled: // cancel has removed it while the batch was in flight
		case done && !repeats:
			delete(p.owed.of, d.Token)
			hasSettledPaced = hasSettledPaced || d.wasPaced
			d.wasPaced = false
			p.remember(d, now)
		case isAnswered && !d.resumed:
			p.owed.pushPaced(d)
			allDone = false
		default:
			p.owed.push(d)
			allDone = false
		}
	}

	// What has kept this delete from being settled has most likely kept the others too.
	if hasSettledPaced {
		p.endPacing()
	}
	if allDone {
		p.owed.retryAt = 0 // the server takes deletes, so those that did not fit the batch need no pause
	}
}

// readRelease updates the owed deletes after the reply to a release. It returns true if the call has become an
// OpRecheck, which finds out whether the key is gone because the node lost its data.
func (p *Pipeline) readRelease(c *Call, code backend.Code, checked bool, now clock.Moment) (again bool) {
	switch {
	case code == backend.None || code == backend.Error:
		p.oweRelease(c)
	case len(p.lost) > 0:
		p.oweRelease(c) // a lost connection may still write the key that was just deleted
	default:
		p.owed.cancel(c.Token.ID)
		p.rememberRelease(c, now)
	}

	// An owed delete may expire only once the server has replied: a hung server may still run the acquire, however
	// late.
	if code != backend.None && c.Token != nil {
		p.beginExpiry(p.owed.of[c.Token.ID], now)
	}

	// Only a holder needs to know why its key is gone. If the batch had a closing check, that has shown the reason.
	if code != backend.Gone || c.Undo || checked {
		return false
	}

	if c.Token != nil && !c.Token.Sent[p.Index] { // the key was never there
		return false
	}
	c.Op = OpRecheck
	return true
}
