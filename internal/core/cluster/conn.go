package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
)

// bucketConn is a bucket's share of the connection to its master. It begins every key with the bucket's tag, and
// knows what a Cluster's refusals mean.
type bucketConn struct {
	bucket int
	owner  BucketOwner
	master *member
	link   *link
	closed chan struct{}

	mu       sync.Mutex
	inFlight []*batch // the oldest first
}

// Greeting returns the connection check of the shared connection.
func (c *bucketConn) Greeting() *node.Greeting {
	hello := c.link.hello
	return &node.Greeting{Reply: hello.replies[0], Sent: hello.sent, Answered: hello.answered}
}

// Send sends the calls on the bucket's keys.
func (c *bucketConn) Send(calls []backend.Call) {
	tagged := slices.Clone(calls)
	for i := range tagged {
		tagCall(&tagged[i], BucketTags()[c.bucket])
	}
	b := c.link.send(tagged)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.inFlight = append(c.inFlight, b)
}

// Receive waits for the replies to the bucket's oldest batch. A redirection is an answer like any other refusal:
// following it would run a call on a server that the closing check and the owed deletes know nothing of.
func (c *bucketConn) Receive(_ []backend.Call, replies []backend.Reply) error {
	got, err := c.link.await(c.popOldest(), c.closed)
	copy(replies, got)
	for i := range replies {
		if r := &replies[i]; r.Code == backend.Error {
			r.Err = diag.ClusterRefusal(r.Err)
		}
	}
	return err
}

// popOldest takes the oldest batch off those in flight.
func (c *bucketConn) popOldest() *batch {
	c.mu.Lock()
	defer c.mu.Unlock()
	b := c.inFlight[0]
	c.inFlight = slices.Delete(c.inFlight, 0, 1)
	return b
}

// Close gives up the bucket's share. The connection stays for the others.
func (c *bucketConn) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !isClosed(c.closed) {
		close(c.closed)
		c.master.owners.detach(c)
	}
}

// tagCall puts the tag before every key of a call. A test holds it to all fields
// of a Call that are keys.
func tagCall(c *backend.Call, tag string) {
	for _, key := range [...]*string{&c.Key, &c.LabelKey, &c.MarkKey, &c.SealKey, &c.QuarantineKey, &c.TermKey, &c.OriginKey, &c.ChangeKey, &c.TryKey, &c.WakeKey, &c.FenceKey,
		&c.QueueKey, &c.EndsKey, &c.CounterKey, &c.ClaimKey, &c.MarkerKey, &c.RecordKey} {
		if *key != "" {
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
func (v *PlacedVote) Listen(ctx context.Context, channel string, timeout time.Duration) (backend.Subscription, error) {
	first, _ := bucketsOf(v.Index, v.Cluster.Votes)
	owner, err := v.Owners.Owner(first)
	if err != nil {
		return nil, err
	}
	return v.Cluster.Wire.Listen(ctx, owner.Addr, channel, timeout)
}

// NeedsHostnames says that certificates are checked against the nodes' names.
func (c *Cluster) NeedsHostnames() bool {
	w, ok := c.Wire.(*Redis)
	return ok && w.Options.TLSConfig != nil && w.Options.TLSConfig.ServerName == ""
}
