package cluster

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
)

// bucketDialer connects the pipeline of one bucket.
type bucketDialer struct {
	owners *Owners
	bucket int
	name   string

	// Of Dial, of which one runs at a time.
	lastDialed    BucketOwner // whom it dialled last
	lastConnected BucketOwner // whom it reached last
}

func (d *bucketDialer) Node() string       { return d.name }
func (d *bucketDialer) DB() int            { return 0 }
func (d *bucketDialer) Lag() time.Duration { return node.DeposedFor }

// Dial finds the bucket's master, and takes a share of the connection to it. The last look-up serves if it has news
// for the bucket: after a failure with the owner that it names, the masters are asked again.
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

// Confirm asks the masters who the owners are, unless they were asked for another bucket a moment ago.
func (d *bucketDialer) Confirm(context.Context, time.Duration) error {
	return d.owners.confirm(d.bucket)
}

// Retired asks an old owner of the bucket itself.
func (d *bucketDialer) Retired(_ context.Context, old node.OldMaster, _ time.Duration) bool {
	m := d.owners.retain(old.Addr)
	defer d.owners.release(m)
	view := m.fetchView()
	return view != nil && view.HasYielded(d.bucket, old.ID)
}

// HasYielded says that the one node that answered is the one with that id, and knows of
// another owner of a bucket.
func (v *View) HasYielded(k int, id string) bool {
	owner := v.Owners[k].ID
	return len(v.answered) == 1 && v.answered[0] == id && owner != "" && owner != id
}
