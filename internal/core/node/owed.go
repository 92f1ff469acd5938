package node

import (
	"cmp"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
)

// owedDelete is a delete that a node owes us: a release that was never answered, or
// never sent because the pipeline was down. It is paid before the pipeline's next
// connection serves anything else. A call of unknown outcome always ends as
// one, because every token ends with a release on every node that was sent
// anything, and an owner that lives pays for itself by that.
type owedDelete struct {
	Key, Token, labelKey string
	crashKey             string
	also                 []backend.Names // of AcquireAll: the names after the first
	shared               bool
	keepUntil            time.Duration      // monotonic: until then the name stays taken (WithMinHold)
	until                time.Duration      // monotonic: drop it then; 0 = when it is answered
	call                 *backend.Call      // what is sent instead of a delete: a step of a ticket
	resumes              backend.Unfinished // why its last run was unfinished
	cancelled            bool               // it was paid another way
}

// ledger has what a pipeline owes, the oldest first, and finds a token without a search: a
// process that is cut off with ten thousand leases owes as many deletes at once.
type ledger struct {
	list []*owedDelete
	of   map[string]*owedDelete // all of them by token, without those that are struck
}

// add enters an owed delete, unless the token has one.
func (g *ledger) add(d owedDelete) {
	if g.of[d.Token] != nil {
		return
	}
	if g.of == nil {
		g.of = make(map[string]*owedDelete)
	}
	if len(g.list) >= maxOwed {
		if oldest := g.list[0]; !oldest.cancelled {
			delete(g.of, oldest.Token)
		}
		g.list[0], g.list = nil, g.list[1:]
	}
	g.of[d.Token] = &d
	g.list = append(g.list, &d)
}

// take removes the oldest owed delete from the list; nil when there is none.
func (g *ledger) take() *owedDelete {
	for len(g.list) > 0 {
		d := g.list[0]
		g.list[0] = nil
		if g.list = g.list[1:]; !d.cancelled {
			return d
		}
	}
	return nil
}

// cancel ends the owed delete of a token whose delete was answered another way.
func (g *ledger) cancel(token string) {
	if d := g.of[token]; d != nil {
		d.cancelled = true
		delete(g.of, token)
	}
}

// lostConn is a connection of ours that broke. Calls that it carried may still
// lie in the server's buffer, and run when the server wakes (hazard H1).
type lostConn struct {
	ID    int64
	Addr  string
	RunID string        // ids start at 1 again when a server restarts: never kill a stranger
	until time.Duration // monotonic: it could not be killed, and what it wrote is gone then
	call  int           // index of its Kill in the batch that settles, -1 for none
}

const (
	// maxOwed bounds what one pipeline owes. The oldest goes first: its key has
	// lived longest and dies with its TTL.
	maxOwed = 1 << 14
	// maxLost bounds the broken connections that a pipeline remembers.
	maxLost = 8
)

// owes makes an owed delete of a call that was not sent, if it is one to be made good.
func (p *Pipeline) oweIfNeeded(c *Call) {
	switch c.Op {
	case backend.Release, OpRecheck:
		p.oweRelease(c)
	case backend.Ticket:
		if own := *c.Own; c.Owed {
			p.owed.add(owedDelete{Token: own.From + " " + string(own.Step) + " " + own.Token, call: &own})
		}
	}
}

// oweRelease makes an owed delete of a release. An undo of something that was never sent owes
// nothing.
func (p *Pipeline) oweRelease(c *Call) {
	if c.Token == nil || !c.Token.Sent[p.n.Index] {
		return
	}
	if c.Token.Recurs {
		return
	}
	d := owedDelete{Key: c.Token.Key, Token: c.Token.ID, labelKey: c.Token.LabelKey, also: c.Token.alsoKeys(), shared: c.Token.Shared, keepUntil: c.Token.KeepUntil}
	if d.call = p.n.Deployment.restoreCall(c.Token); !c.Undo {
		d.crashKey = c.Token.CrashKey
	}
	p.owed.add(d)
}

// rememberLost keeps a connection that broke, to be killed. Past maxLost the two oldest become one that
// cannot be killed, so that the deletes are repeated for whatever they may still write.
func (p *Pipeline) rememberLost(c lostConn) {
	c.call = -1
	if len(p.lost) == maxLost {
		p.lost = append(p.lost[:0], p.lost[1:]...)
		p.lost[0] = lostConn{RunID: p.lost[0].RunID, call: -1}
	}
	p.lost = append(p.lost, c)
}

// addOwed puts the kills of lost connections and the deletes that are owed into a batch. One batch in flight has them
// at a time.
func (p *Pipeline) addOwed(b *Batch, now clock.Moment) {
	if len(p.lost)+len(p.owed.list) == 0 {
		return
	}
	// Of another process nothing remains; of one that could not be killed,
	// nothing either once all that it wrote has expired.
	p.lost = slices.DeleteFunc(p.lost, func(c lostConn) bool {
		return c.RunID != p.conn.RunID || c.until != 0 && now.Mono >= c.until
	})
	first := len(b.Calls)
	for i := range p.lost {
		c := &p.lost[i]
		if c.call = -1; c.ID == 0 { // without an id it cannot be killed
			c.until = cmp.Or(c.until, now.Mono+p.n.Deployment.MaxTTL)
			continue
		}
		c.call = len(b.Calls)
		b.Calls = append(b.Calls, backend.Call{Op: backend.Kill, ClientID: c.ID, Addr: c.Addr})
	}
	for b.owedAt = len(b.Calls); len(b.Calls)-b.owedAt < maxBatch; {
		d := p.owed.take()
		if d == nil {
			break
		}
		b.owed, b.Calls = append(b.owed, d), d.appendCalls(b.Calls, now.Mono)
	}
	b.cleansUp = len(b.Calls) > first
	p.cleaningUp = b.cleansUp
}

// appendCalls appends the calls that pay an owed delete.
func (d *owedDelete) appendCalls(calls []backend.Call, now time.Duration) []backend.Call {
	if d.call != nil {
		d.call.Resumes = d.resumes
		return append(calls, *d.call)
	}
	keep := max(0, clock.CeilMillis(d.keepUntil-now))
	calls = append(calls, backend.Call{
		Op: backend.Release, Key: d.Key, Token: d.Token, LabelKey: d.labelKey, KeepFor: keep, Resumes: d.resumes,
		Shared: d.shared, MarkerKey: d.crashKey,
	})
	for i := range d.also {
		n := &d.also[i]
		calls = append(calls, backend.Call{Op: backend.Release, Key: n.Key, Token: d.Token, LabelKey: n.LabelKey, KeepFor: keep, Resumes: d.resumes})
	}
	return calls
}

// calls is how many calls pay an owed delete.
func (d *owedDelete) calls() int { return 1 + len(d.also) }

// settle reads what became of the kills and the deletes. Where all lost
// connections are known dead, one answered delete is the end of an owed delete; where
// one cannot be killed (no right to, or a server that does not tell addresses)
// the deletes are repeated, each time the pipeline is used, for as long as a key
// may live that a buffered call still writes.
func (p *Pipeline) readCleanup(b *Batch, now clock.Moment) {
	p.cleaningUp = false
	kept := p.lost[:0]
	for _, c := range p.lost {
		if c.call >= 0 {
			switch r := &b.Replies[c.call]; r.Code {
			case backend.OK:
				p.n.killRefused = nil
				continue
			case backend.Error:
				p.n.killRefused = r.Err
				if c.until == 0 {
					c.until = now.Mono + p.n.Deployment.MaxTTL
				}
			}
		}
		kept = append(kept, c)
	}
	p.lost = kept
	unsure := len(p.lost) > 0
	at := b.owedAt
	for _, d := range b.owed {
		done := true
		d.resumes = 0
		for _, r := range b.Replies[at : at+d.calls()] {
			d.resumes |= r.Unfinished
			done = done && r.Code != backend.None && r.Code != backend.Error
		}
		at += d.calls()
		if done && d.until == 0 {
			d.until = now.Mono + p.n.Deployment.MaxTTL
		}
		switch {
		case d.cancelled:
		case done && (!unsure || now.Mono >= d.until):
			delete(p.owed.of, d.Token)
		default:
			p.owed.list = append(p.owed.list, d) // behind the others, which have their turn first
		}
	}
}
