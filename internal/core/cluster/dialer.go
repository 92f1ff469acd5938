package cluster

import (
	"cmp"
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

// bucketDialer connects one bucket's voter to the bucket's owner. As the voter's [node.Follower] it also tells whether
// that master is still the owner, and whether an earlier one has given up the bucket.
type bucketDialer struct {
	owners *Owners
	bucket int
	name   string

	lastDialed    atomic.Pointer[BucketOwner]  // the owner in the last attempt
	lastAsked     atomic.Pointer[clock.Moment] // when the lookup began that showed it; nil once the bucket has connected
	lastFailure   atomic.Pointer[failure]      // the last that the bucket got in an outage
	lastConnected BucketOwner                  // the owner at the last Attach, whose calls never overlap
	rounds        seenRounds                   // of Peers, whose calls never overlap
}

func (d *bucketDialer) Node() string       { return d.name }
func (d *bucketDialer) DB() int            { return 0 }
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
		return diag.ExplainAnnounced(owner.Addr, "as CLUSTER NODES shows it", "let it announce an address that clients reach (cluster-announce-ip)", err)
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

// suspect returns the owner for which the bucket wants a new lookup. That is the one that it has dialed last, whose
// connection has failed or is silent. But a bucket that goes on trying by itself is content with a fresh lookup of
// another, so that not each bucket of a silent master asks the others.
func (d *bucketDialer) suspect(queued node.Queued) BucketOwner {
	view := d.owners.published.Load()
	lastAsked := d.lastAsked.Load()
	if queued == node.NoCalls && view != nil && lastAsked != nil {
		isNewer := view.asked.Mono > lastAsked.Mono
		if isNewer && clock.Quick(d.owners.clock).LongestSince(view.asked.Instant) < freshFailure {
			return BucketOwner{}
		}
	}
	return *cmp.Or(d.lastDialed.Load(), new(BucketOwner))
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

// HasSteppedDown queries an old owner of the bucket directly, and reports whether it has given up the bucket. The voter asks
// after a change of owner: during the quarantine, a renewal counts only if no old owner can still grant the lock.
func (d *bucketDialer) HasSteppedDown(_ context.Context, old trust.OldMaster, _ time.Duration) bool {
	m := d.owners.retain(old.Addr)
	defer d.owners.release(m)

	view := m.fetchView()
	return view != nil && view.hasYielded(d.bucket, old.ID)
}

// hasYielded reports whether v holds only the reply of the member with the given ID, and that reply shows another owner
// of bucket k.
func (v *mergedView) hasYielded(k int, id string) bool {
	owner := v.Owners[k].ID
	return len(v.answered) == 1 && v.hasAnswered(id) && owner != "" && owner != id
}
