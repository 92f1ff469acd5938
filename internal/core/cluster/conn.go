package cluster

import (
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
)

// bucketConn is a connection to the master of a bucket. It begins every key with
// the bucket's tag, and knows what a Cluster's refusals mean.
type bucketConn struct {
	conn   backend.Conn
	f      *Owners
	k      int
	master *member
	tag    string
	tagged []backend.Call
}

// Do runs the calls on the bucket's keys. A redirection is an answer like any
// other refusal: following it would run a call on a server that the closing
// check and the pipeline's owed deletes know nothing of.
func (c *bucketConn) Do(calls []backend.Call, replies []backend.Reply) error {
	clear(c.tagged)
	c.tagged = append(c.tagged[:0], calls...)
	for i := range c.tagged {
		tagCall(&c.tagged[i], c.tag)
	}
	greets := len(calls) > 0 && calls[0].Op == backend.Hello
	if greets {
		if err := c.master.takeTurn(c.f.Buckets[c.k]); err != nil {
			return err
		}
		defer c.master.endTurn()
		c.tagged[0].Loaded = c.master.hasScripts()
	}
	err := c.conn.Do(c.tagged, replies)
	if greets && replies[0].Facts != nil {
		c.master.greeted(replies[0].Facts.RunID, !c.tagged[0].Loaded)
	}
	moved := err != nil && !diag.IsTimeout(err)
	for i := range replies {
		r := &replies[i]
		if r.Code == backend.Error {
			r.Err = diag.ClusterRefusal(r.Err)
			moved = moved || node.DropsConn(r.Err)
		}
		moved = moved || r.Code == backend.OK && calls[i].Op == backend.Check && !r.Master
	}
	if moved {
		c.f.gone(c.master.addr, c)
	}
	return err
}

// Close ends the connection.
func (c *bucketConn) Close() {
	c.f.mu.Lock()
	delete(c.f.conns, c)
	c.f.mu.Unlock()
	c.conn.Close()
}

// tagCall puts the tag before every key of a call. A test holds it to all fields
// of a Call that are keys.
func tagCall(c *backend.Call, tag string) {
	c.Tag = tag
	for _, key := range [...]*string{&c.Key, &c.LabelKey, &c.MarkKey, &c.SealKey, &c.QuarantineKey, &c.TermKey, &c.TryKey, &c.WakeKey, &c.FenceKey,
		&c.QueueKey, &c.EndsKey, &c.TicketKey, &c.ClaimKey} {
		if *key != "" || key == &c.Key && c.Op == backend.Holds {
			*key = tag + *key
		}
	}
	also := c.Also
	c.Also = nil // the caller's stays as it is
	for _, n := range also {
		for _, key := range [...]*string{&n.Key, &n.LabelKey, &n.MarkKey, &n.FenceKey, &n.WakeKey, &n.QueueKey, &n.EndsKey} {
			if *key != "" {
				*key = tag + *key
			}
		}
		c.Also = append(c.Also, n)
	}
}

// PlacedVote is a vote of a Cluster at work for one Locker, which is woken through it.
type PlacedVote struct {
	*Vote
	Owners *Owners
}

// Listen subscribes to a channel at the master of the vote's first bucket. That of
// another bucket may be elsewhere: what is published there comes this way, too.
func (v *PlacedVote) Listen(channel string, timeout time.Duration) (backend.Subscription, error) {
	first, _ := bucketsOf(v.Index, v.Cluster.Votes)
	owner, err := v.Owners.Owner(first, timeout)
	if err != nil {
		return nil, err
	}
	subscription, err := v.Cluster.Wire.Listen(owner.Addr, channel, timeout)
	if err != nil {
		return nil, err
	}
	return bucketSubscription{subscription}, nil
}

// bucketSubscription takes the buckets' tags off the lock keys that it hears of.
type bucketSubscription struct{ backend.Subscription }

// Next is the next message.
func (e bucketSubscription) Next() (string, error) {
	m, err := e.Subscription.Next()
	if len(m) > 1 && m[1] == '{' {
		m = m[:1] + m[strings.IndexByte(m, '}')+1:]
	}
	return m, err
}

// WantsNames says that certificates are checked against the nodes' names.
func (c *Cluster) WantsNames() bool {
	w, ok := c.Wire.(*Redis)
	return ok && w.Options.TLSConfig != nil && w.Options.TLSConfig.ServerName == ""
}
