package node

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
)

// OwedDelete is a delete that a node owes us: a release that was never answered, or
// never sent because the pipeline was down. It is paid before the pipeline's next
// connection serves anything else. A call of unknown outcome always ends as
// one, because every token ends with a release on every node that was sent
// anything, and an owner that lives pays for itself by that.
type OwedDelete struct {
	Key, Token, labelKey string
	also                 []backend.Names // of AcquireAll: the names after the first
	shared               bool
	kept                 time.Duration // monotonic: until then the name stays taken (WithMinHold)
	until                time.Duration // monotonic: drop it then; 0 = when it is answered
	leave                *backend.Call // the place in a queue that is to go, token being who; nil for a delete
	struck               bool          // it was paid another way
}

// Ledger has what a pipeline owes, the oldest first, and finds a token without a search: a
// process that is cut off with ten thousand leases owes as many deletes at once.
type Ledger struct {
	list []*OwedDelete
	out  []*OwedDelete          // in the batch that is out
	Of   map[string]*OwedDelete // all of them by token, without those that are struck
}

// Owed is how many owed deletes there are.
func (g *Ledger) Owed() int { return len(g.Of) }

// Add enters an owed delete, unless the token has one.
func (g *Ledger) Add(d OwedDelete) {
	if g.Of[d.Token] != nil {
		return
	}
	if g.Of == nil {
		g.Of = make(map[string]*OwedDelete)
	}
	if len(g.list) >= MaxOwed {
		if oldest := g.list[0]; !oldest.struck {
			delete(g.Of, oldest.Token)
		}
		g.list[0], g.list = nil, g.list[1:]
	}
	g.Of[d.Token] = &d
	g.list = append(g.list, &d)
}

// Take removes the oldest owed delete from the list; nil when there is none.
func (g *Ledger) Take() *OwedDelete {
	for len(g.list) > 0 {
		d := g.list[0]
		g.list[0] = nil
		if g.list = g.list[1:]; !d.struck {
			return d
		}
	}
	return nil
}

// Strike ends the owed delete of a token whose delete was answered another way.
func (g *Ledger) Strike(token string) {
	if d := g.Of[token]; d != nil {
		d.struck = true
		delete(g.Of, token)
	}
}

// LostConn is a connection of ours that broke. Calls that it carried may still
// lie in the server's buffer, and run when the server wakes (hazard H1).
type LostConn struct {
	Id    int64
	Addr  string
	RunID string        // ids start at 1 again when a server restarts: never kill a stranger
	until time.Duration // monotonic: it could not be killed, and what it wrote is gone then
	call  int           // index of its Kill in the batch that is out, -1 for none
}

const (
	// MaxOwed bounds what one pipeline owes. The oldest goes first: its key has
	// lived longest and dies with its TTL.
	MaxOwed = 1 << 14
	// maxLost bounds the broken connections that a pipeline remembers.
	maxLost = 8
)

// owes makes an owed delete of a call that was not sent, if it is one to be made good.
func (l *Pipeline) owes(c *Call) {
	switch c.Op {
	case backend.Release, OpRecheck:
		l.Owe(c)
	case backend.Leave:
		l.oweLeave(c)
	}
}

// oweLeave makes an owed delete of a Leave. An entry that was never sent owes nothing.
func (l *Pipeline) oweLeave(c *Call) {
	if c.Token == nil || !c.Token.InQueue.Sent[l.N.Index] {
		return
	}
	leave := LeaveCall(c.Token)
	l.Owed.Add(OwedDelete{Token: c.Token.InQueue.Who, leave: &leave})
}

// readLeave keeps what a Leave still owes.
func (l *Pipeline) readLeave(c *Call, code backend.Code) {
	if c.Token != nil && code == backend.OK && len(l.Lost) == 0 {
		l.Owed.Strike(c.Token.InQueue.Who)
		return
	}
	l.oweLeave(c)
}

// Owe makes an owed delete of a release. An undo of something that was never sent owes
// nothing.
func (l *Pipeline) Owe(c *Call) {
	if c.Token == nil || !c.Token.Sent[l.N.Index] {
		return
	}
	d := OwedDelete{Key: c.Token.Key, Token: c.Token.ID, labelKey: c.Token.LabelKey, also: c.Token.alsoKeys(), shared: c.Token.Shared, kept: c.Token.KeptTo}
	l.Owed.Add(d)
}

// remember keeps a connection that broke, to be killed. Past maxLost the two oldest become one that
// cannot be killed, so that the deletes are repeated for whatever they may still write.
func (l *Pipeline) remember(c LostConn) {
	l.clientID = 0
	if len(l.Lost) == maxLost {
		l.Lost = append(l.Lost[:0], l.Lost[1:]...)
		l.Lost[0] = LostConn{RunID: l.Lost[0].RunID}
	}
	l.Lost = append(l.Lost, c)
}

// SendOwed puts the kills of lost connections and the deletes that are owed at
// the head of a batch.
func (l *Pipeline) SendOwed(now clock.Moment) {
	kept := l.Lost[:0]
	for _, c := range l.Lost {
		// Of another process nothing remains; of one that could not be killed,
		// nothing either once all that it wrote has expired.
		if c.RunID != l.RunID || c.until != 0 && now.Mono >= c.until {
			continue
		}
		kept = append(kept, c)
	}
	l.Lost = kept
	for i := range l.Lost {
		c := &l.Lost[i]
		if c.call = -1; c.Id == 0 { // without an id it cannot be killed
			if c.until == 0 {
				c.until = now.Mono + l.N.Deployment.MaxTTL
			}
			continue
		}
		c.call = l.killsOut
		l.Calls = append(l.Calls, backend.Call{Op: backend.Kill, ClientID: c.Id, Addr: c.Addr})
		l.killsOut++
	}
	for l.debtsOut < maxBatch {
		d := l.Owed.Take()
		if d == nil {
			break
		}
		l.Owed.out = append(l.Owed.out, d)
		l.pay(d, now.Mono)
	}
}

// pay puts the calls of an owed delete into the batch.
func (l *Pipeline) pay(d *OwedDelete, now time.Duration) {
	l.debtsOut += d.calls()
	if d.leave != nil {
		l.Calls = append(l.Calls, *d.leave)
		return
	}
	keep := max(0, clock.CeilMillis(d.kept-now))
	l.Calls = append(l.Calls, backend.Call{
		Op: backend.Release, Key: d.Key, Token: d.Token, LabelKey: d.labelKey, KeepFor: keep,
		Shared: d.shared,
	})
	for i := range d.also {
		n := &d.also[i]
		l.Calls = append(l.Calls, backend.Call{Op: backend.Release, Key: n.Key, Token: d.Token, LabelKey: n.LabelKey, KeepFor: keep})
	}
}

// calls is how many calls pay an owed delete.
func (d *OwedDelete) calls() int { return 1 + len(d.also) }

// Settle reads what became of the kills and the deletes. Where all lost
// connections are known dead, one answered delete is the end of an owed delete; where
// one cannot be killed (no right to, or a server that does not tell addresses)
// the deletes are repeated, each time the pipeline is used, for as long as a key
// may live that a buffered call still writes.
func (l *Pipeline) Settle(now clock.Moment) {
	kept := l.Lost[:0]
	for _, c := range l.Lost {
		if l.killsOut > 0 && c.call >= 0 {
			switch r := &l.Replies[c.call]; r.Code {
			case backend.OK:
				l.N.killRefused = nil
				continue
			case backend.Error:
				l.N.killRefused = r.Err
				if c.until == 0 {
					c.until = now.Mono + l.N.Deployment.MaxTTL
				}
			}
		}
		kept = append(kept, c)
	}
	l.Lost = kept
	unsure := len(l.Lost) > 0
	at := l.killsOut
	for _, d := range l.Owed.out {
		paid := true
		for _, r := range l.Replies[at : at+d.calls()] {
			paid = paid && (r.Code == backend.Deleted || r.Code == backend.Gone || r.Code == backend.OK)
		}
		at += d.calls()
		if paid && d.until == 0 {
			d.until = now.Mono + l.N.Deployment.MaxTTL
		}
		switch {
		case d.struck:
		case paid && (!unsure || now.Mono >= d.until):
			delete(l.Owed.Of, d.Token)
		default:
			l.Owed.list = append(l.Owed.list, d) // behind the others, which have their turn first
		}
	}
	clear(l.Owed.out)
	l.Owed.out = l.Owed.out[:0]
}
