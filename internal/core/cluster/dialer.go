package cluster

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file connects a bucket to the owner that a lookup has shown, over a link on which that owner has answered.

// bucketDialer connects one bucket's voter to the bucket's owner. As the voter's [node.Follower] it also tells whether
// that master is still the owner, and whether an earlier one has given up the bucket.
type bucketDialer struct {
	owners *Owners
	bucket int
	name   string

	lastDialed  atomic.Pointer[BucketOwner]  // the owner in the last attempt
	lastAsked   atomic.Pointer[clock.Moment] // when the lookup began that showed it; nil once the bucket has connected
	lastFailure atomic.Pointer[failure]      // the last that the bucket got in an outage
	rounds      seenRounds                   // of Peers, whose calls never overlap
}

func (d *bucketDialer) Node() string       { return d.name }
func (d *bucketDialer) DB() int            { return d.owners.Cluster.DB }
func (d *bucketDialer) Lag() time.Duration { return trust.DeposedFor }

// Dial finds the bucket's master, and returns a handle on the shared connection to it. While that master fails, one
// bucket tries it for all (outage.go).
func (d *bucketDialer) Dial(ctx context.Context, _ time.Duration) (backend.Conn, error) {
	var c *bucketConn
	var err error
	queued := d.owners.buckets[d.bucket].Queued()
	if u := d.owners.outageOf(d.bucket); u != nil {
		c, err = d.dialInOutage(ctx, u, queued)
	} else {
		c, err = d.dialOwner(ctx, queued)
	}

	if err != nil {
		return nil, err
	}
	return c, nil
}

// dialOwner does the work of Dial. queued are the calls that wait for it.
func (d *bucketDialer) dialOwner(ctx context.Context, queued node.Queued) (*bucketConn, error) {
	o := d.owners
	fail := func(tried *BucketOwner, err error) error {
		if ctx.Err() == nil && !diag.IsTimeout(err) {
			o.beginOutage(d.bucket, tried, err)
		}
		return err
	}

	// The lookup may dial the owner too, and its failure then stands.
	dialsBefore := o.dials.Load()
	owner, asked, err := o.findOwner(ctx, d.bucket, d.suspect(queued))
	if err != nil {
		return nil, fail(nil, err)
	}
	d.lastDialed.Store(&owner)
	d.lastAsked.Store(&asked)

	explain := func(err error) error {
		err = diag.AmongPeers(diag.ClusterRefusal(err)) // the members that have named the owner have answered
		return diag.ExplainAnnounced(owner.Addr, "as CLUSTER NODES shows it", "let it announce an address that clients reach "+announceSettings, err)
	}
	// After a success, bucketConn.Close gives up this reference.
	master := o.retain(owner.Addr)
	l, err := d.connect(hedge.Explained(ctx, explain), master, owner.ID, dialsBefore)
	if err != nil {
		o.release(master)
		return nil, fail(&owner, explain(err))
	}

	return &bucketConn{dialer: d, bucket: d.bucket, owner: owner, asked: asked, master: master, link: l, closed: make(chan struct{})}, nil
}

// connect returns a link to master whose connection check is answered, and on which the member with the given node ID
// answers. A bucket that is still connected dials only because its link was silent, so connect then waits for a link
// other than its present one. dialsBefore is for member.connectSince.
func (d *bucketDialer) connect(ctx context.Context, master *member, id string, dialsBefore uint64) (*link, error) {
	for {
		l, _, err := master.connectSince(ctx, dialsBefore)
		if err != nil {
			return nil, err
		}
		if !d.owners.isAttached(d.bucket, l) {
			if _, err := l.awaitRequest(ctx, l.hello, d.owners.timeout); err != nil {
				return nil, err
			}
			//mutant:AnyOwner return l, nil
			return l, master.verify(ctx, l, id)
		}

		// The bucket already uses l, and master.connect returns no other link until l is silent or closed.
		select {
		case <-l.watchdog.Silent():
		case <-l.closing:
		case <-ctx.Done():
			return nil, diag.ErrClosed
		}
	}
}

// Confirm looks up the owners, unless that was done recently for another bucket, and reports the result to the voter.
func (d *bucketDialer) Confirm(ctx context.Context, _ time.Duration) error {
	return d.owners.confirm(ctx, d.bucket)
}
