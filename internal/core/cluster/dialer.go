package cluster

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
)

// bucketDialer is the dialer and [node.Follower] of one bucket's voter.
type bucketDialer struct {
	owners *Owners
	bucket int
	name   string

	// Used only by Dial, whose calls never overlap.
	lastDialed    BucketOwner // the owner in the last attempt
	lastConnected BucketOwner // the owner in the last successful attempt
}

func (d *bucketDialer) Node() string       { return d.name }
func (d *bucketDialer) DB() int            { return 0 }
func (d *bucketDialer) Lag() time.Duration { return node.DeposedFor }

// Dial finds the bucket's master, and returns a handle on the shared connection to it. A recent lookup is reused if it
// shows an owner other than the one dialed last. Otherwise the connection to that owner has failed, so the masters are
// asked again. Dial confirms the owner to the voter, and reports the previous owner if it was replaced.
func (d *bucketDialer) Dial(ctx context.Context, _ time.Duration) (backend.Conn, error) {
	o := d.owners
	owner, asked, err := o.findOwner(d.bucket, d.lastDialed)
	if err != nil {
		return nil, err
	}
	d.lastDialed = owner
	master := o.retain(owner.Addr)
	l, _, err := master.connect()
	if err == nil {
		_, err = l.await(l.hello, ctx.Done())
	}
	if err != nil {
		o.release(master)
		return nil, diag.ExplainAnnounced(owner.Addr, "as CLUSTER NODES shows it", "let it announce an address that clients reach (cluster-announce-ip)", diag.ClusterRefusal(err))
	}
	v, before := o.buckets[d.bucket], d.lastConnected
	d.lastConnected = owner
	v.ConfirmOwner(owner.Epoch, before.ID == owner.ID, asked)
	if before.ID != "" && before.ID != owner.ID {
		v.RecordReplaced(node.OldMaster{Addr: before.Addr, ID: before.ID}, owner.ID)
	}
	c := &bucketConn{bucket: d.bucket, owner: owner, master: master, link: l, closed: make(chan struct{})}
	o.attach(c)
	return c, nil
}

// Confirm looks up the owners, unless that was done recently for another bucket, and reports the result to the voter.
func (d *bucketDialer) Confirm(context.Context, time.Duration) error {
	return d.owners.confirm(d.bucket)
}

// Retired queries an old owner of the bucket directly, and reports whether it has given up the bucket.
func (d *bucketDialer) Retired(_ context.Context, old node.OldMaster, _ time.Duration) bool {
	m := d.owners.retain(old.Addr)
	defer d.owners.release(m)
	view := m.fetchView()
	return view != nil && view.HasYielded(d.bucket, old.ID)
}

// HasYielded reports whether v holds only the reply of the node with the given ID, and that reply shows another owner
// of bucket k.
func (v *View) HasYielded(k int, id string) bool {
	owner := v.Owners[k].ID
	return len(v.answered) == 1 && v.answered[0] == id && owner != "" && owner != id
}
