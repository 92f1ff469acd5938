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
	kept                 time.Duration      // monotonic: until then the name stays taken (WithMinHold)
	until                time.Duration      // monotonic: drop it then; 0 = when it is answered
	call                 *backend.Call      // what is sent instead of a delete: a step of a ticket
	resumes              backend.Unfinished // why its last run was unfinished
	struck               bool               // it was paid another way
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
		if oldest := g.list[0]; !oldest.struck {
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
		if g.list = g.list[1:]; !d.struck {
			return d
		}
	}
	return nil
}

// strike ends the owed delete of a token whose delete was answered another way.
func (g *ledger) strike(token string) {
	if d := g.of[token]; d != nil {
		d.struck = true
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
func (l *Pipeline) owes(c *Call) {
	switch c.Op {
	case backend.Release, OpRecheck:
		l.owe(c)
	case backend.Ticket:
		if own := *c.Own; c.Owed {
			l.owed.add(owedDelete{Token: own.From + " " + string(own.Step) + " " + own.Token, call: &own})
		}
	}
}

// owe makes an owed delete of a release. An undo of something that was never sent owes
// nothing.
func (l *Pipeline) owe(c *Call) {
	if c.Token == nil || !c.Token.Sent[l.n.Index] {
		return
	}
	if c.Token.Recurs {
		return
	}
	d := owedDelete{Key: c.Token.Key, Token: c.Token.ID, labelKey: c.Token.LabelKey, also: c.Token.alsoKeys(), shared: c.Token.Shared, kept: c.Token.KeepUntil}
	if d.call = l.n.Deployment.restoreCall(c.Token); !c.Undo {
		d.crashKey = c.Token.CrashKey
	}
	l.owed.add(d)
}

// remember keeps a connection that broke, to be killed. Past maxLost the two oldest become one that
// cannot be killed, so that the deletes are repeated for whatever they may still write.
func (l *Pipeline) remember(c lostConn) {
	c.call = -1
	if len(l.lost) == maxLost {
		l.lost = append(l.lost[:0], l.lost[1:]...)
		l.lost[0] = lostConn{RunID: l.lost[0].RunID, call: -1}
	}
	l.lost = append(l.lost, c)
}

// addOwed puts the kills of lost connections and the deletes that are owed into a batch. One batch in flight has them
// at a time.
func (l *Pipeline) addOwed(b *Batch, now clock.Moment) {
	if len(l.lost)+len(l.owed.list) == 0 {
		return
	}
	// Of another process nothing remains; of one that could not be killed,
	// nothing either once all that it wrote has expired.
	l.lost = slices.DeleteFunc(l.lost, func(c lostConn) bool {
		return c.RunID != l.conn.RunID || c.until != 0 && now.Mono >= c.until
	})
	first := len(b.Calls)
	for i := range l.lost {
		c := &l.lost[i]
		if c.call = -1; c.ID == 0 { // without an id it cannot be killed
			c.until = cmp.Or(c.until, now.Mono+l.n.Deployment.MaxTTL)
			continue
		}
		c.call = len(b.Calls)
		b.Calls = append(b.Calls, backend.Call{Op: backend.Kill, ClientID: c.ID, Addr: c.Addr})
	}
	for b.debtsAt = len(b.Calls); len(b.Calls)-b.debtsAt < maxBatch; {
		d := l.owed.take()
		if d == nil {
			break
		}
		b.debts, b.Calls = append(b.debts, d), d.appendCalls(b.Calls, now.Mono)
	}
	b.settles = len(b.Calls) > first
	l.settling = b.settles
}

// appendCalls appends the calls that pay an owed delete.
func (d *owedDelete) appendCalls(calls []backend.Call, now time.Duration) []backend.Call {
	if d.call != nil {
		d.call.Resumes = d.resumes
		return append(calls, *d.call)
	}
	keep := max(0, clock.CeilMillis(d.kept-now))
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
func (l *Pipeline) settle(b *Batch, now clock.Moment) {
	l.settling = false
	kept := l.lost[:0]
	for _, c := range l.lost {
		if c.call >= 0 {
			switch r := &b.Replies[c.call]; r.Code {
			case backend.OK:
				l.n.killRefused = nil
				continue
			case backend.Error:
				l.n.killRefused = r.Err
				if c.until == 0 {
					c.until = now.Mono + l.n.Deployment.MaxTTL
				}
			}
		}
		kept = append(kept, c)
	}
	l.lost = kept
	unsure := len(l.lost) > 0
	at := b.debtsAt
	for _, d := range b.debts {
		paid := true
		d.resumes = 0
		for _, r := range b.Replies[at : at+d.calls()] {
			d.resumes |= r.Unfinished
			paid = paid && r.Code != backend.None && r.Code != backend.Error
		}
		at += d.calls()
		if paid && d.until == 0 {
			d.until = now.Mono + l.n.Deployment.MaxTTL
		}
		switch {
		case d.struck:
		case paid && (!unsure || now.Mono >= d.until):
			delete(l.owed.of, d.Token)
		default:
			l.owed.list = append(l.owed.list, d) // behind the others, which have their turn first
		}
	}
}
