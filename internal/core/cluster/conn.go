package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file gives the voter of each bucket what looks like a connection of its own.

// bucketConn is one bucket's handle on the shared connection to its master. It prefixes every key with the bucket's
// hash tag, and translates the errors that are specific to a Cluster.
type bucketConn struct {
	dialer *bucketDialer
	bucket int
	owner  BucketOwner
	asked  clock.Moment // when the lookup began that showed the owner
	master *member
	link   *link
	closed chan struct{}

	mu       sync.Mutex
	inFlight []*batch // oldest first
}

// Attach makes c the bucket's connection. The voter may have dialed several at once, and calls it on the one that it
// keeps. Attach confirms the owner to the voter, and reports the previous owner if it was replaced. It returns the
// connection check and the Watchdog of the shared connection.
func (c *bucketConn) Attach() (*node.Greeting, *hedge.Watchdog) {
	d := c.dialer
	hello := c.link.hello
	v := d.owners.buckets[c.bucket]
	before := d.lastConnected
	d.lastConnected = c.owner
	d.lastAsked.Store(nil)

	// The voter needs the count of replicas and the previous owner to judge whether it has missed a failover.
	replicas := d.owners.lastView().countReplicas(c.owner.ID)
	v.ConfirmOwner(trust.Owner{Epoch: c.owner.Epoch, Replicas: replicas, IsSame: before.ID == c.owner.ID}, c.asked)
	if before.ID != "" && before.ID != c.owner.ID {
		v.RecordReplaced(trust.OldMaster{Addr: before.Addr, ID: before.ID}, c.owner.ID)
	}

	d.owners.attach(c)
	return &node.Greeting{Reply: hello.replies[0], Sent: hello.sent, Answered: hello.answered, Siblings: &c.link.siblings}, c.link.watchdog
}

// Send sends the calls, with the bucket's hash tag added to their keys.
func (c *bucketConn) Send(calls []backend.Call) {
	// The caller may send the same calls again, which would then get the tag twice.
	tagged := slices.Clone(calls)
	for i := range tagged {
		tagCall(&tagged[i], BucketTags()[c.bucket])
	}

	b := c.link.send(tagged)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.inFlight = append(c.inFlight, b)
}

// Receive waits for the replies to the bucket's oldest batch. A redirection is returned like any other error reply.
// Following it would run the call on a server whose seal this batch does not check, and where the voter would not
// delete the keys that it leaves.
func (c *bucketConn) Receive(calls []backend.Call, replies []backend.Reply) error {
	got, err := c.link.await(c.popOldest(), c.closed)
	copy(replies, got)

	if len(got) > 0 && calls[0].Op == backend.Hello {
		if refusal := refusalOfAll(&replies[0]); refusal != nil {
			c.master.owners.beginOutage(c.bucket, &c.owner, refusal)
		}
	}

	for i := range replies {
		if r := &replies[i]; r.Code == backend.Error {
			r.Err = diag.ClusterRefusal(r.Err)
		}
	}
	return err
}

// popOldest removes and returns the oldest batch in flight.
func (c *bucketConn) popOldest() *batch {
	c.mu.Lock()
	defer c.mu.Unlock()
	b := c.inFlight[0]
	c.inFlight = slices.Delete(c.inFlight, 0, 1)
	return b
}

// Close releases the bucket's handle. The shared connection stays open for the other buckets.
func (c *bucketConn) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()

	// Close may be called again, but must give up the reference to the master only once.
	if !isClosed(c.closed) {
		close(c.closed)
		c.master.owners.detach(c)
	}
}

// tagCall prefixes every key of c with tag. A test checks that it covers all key fields of a Call.
func tagCall(c *backend.Call, tag string) {
	for _, key := range [...]*string{&c.Key, &c.LabelKey, &c.MarkKey, &c.SealKey, &c.QuarantineKey, &c.TermKey, &c.OriginKey, &c.ChangeKey, &c.TryKey, &c.WakeKey, &c.FenceKey,
		&c.QueueKey, &c.EndsKey, &c.CounterKey, &c.ClaimKey, &c.MarkerKey, &c.RecordKey, &c.LedgerKey} {
		if *key != "" {
			*key = tag + *key
		}
	}

	if c.Eval != nil {
		e := *c.Eval // do not modify the caller's
		e.Keys = nil
		for _, key := range c.Eval.Keys {
			e.Keys = append(e.Keys, tag+key)
		}
		c.Eval = &e
	}

	// Also has the keys of the further locks, in a call for several locks.
	also := c.Also
	c.Also = nil // do not modify the caller's slice
	for _, n := range also {
		for _, key := range [...]*string{&n.Key, &n.LabelKey, &n.MarkKey, &n.FenceKey, &n.WakeKey, &n.QueueKey, &n.EndsKey} {
			if *key != "" {
				*key = tag + *key
			}
		}
		c.Also = append(c.Also, n)
	}
}

// PlacedVote is a Vote together with one Locker's Owners, through which it finds a master. Callers that wait for a lock
// subscribe there, to be woken when it is released.
type PlacedVote struct {
	*Vote
	Owners *Owners
}

// Listen subscribes to a channel on the master of the vote's first bucket. Other buckets may be on other masters, but a
// Cluster forwards published messages to all its members.
func (v *PlacedVote) Listen(ctx context.Context, channel string, timeout time.Duration) (backend.Subscription, error) {
	addr, err := v.masterAddr(ctx)
	if err != nil {
		return nil, err
	}
	return v.Cluster.Wire.Listen(ctx, addr, channel, timeout)
}

// NeedsHostnames reports whether TLS certificates are verified against each member's own host name. Lookups then prefer
// the announced host names to IP addresses.
func (c *Cluster) NeedsHostnames() bool {
	w, ok := c.Wire.(*Redis)
	return ok && w.Options.TLSConfig != nil && w.Options.TLSConfig.ServerName == ""
}
