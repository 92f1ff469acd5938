package cluster

import (
	"slices"
	"sync"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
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
	for _, key := range [...]*string{&c.Key, &c.LabelKey, &c.MarkKey, &c.SealKey, &c.QuarantineKey, &c.TermKey, &c.OriginKey, &c.ChangeKey, &c.TryKey, &c.FenceKey,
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
		for _, key := range [...]*string{&n.Key, &n.LabelKey, &n.MarkKey, &n.FenceKey, &n.QueueKey, &n.EndsKey} {
			if *key != "" {
				*key = tag + *key
			}
		}
		c.Also = append(c.Also, n)
	}
}
