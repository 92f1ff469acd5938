package cluster

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
)

// bucketDialer connects the pipelines of one bucket.
type bucketDialer struct {
	f    *Owners
	k    int
	name string
}

func (d *bucketDialer) Node() string       { return d.name }
func (d *bucketDialer) DB() int            { return 0 }
func (d *bucketDialer) Lag() time.Duration { return node.DeposedFor }

// Dial looks up the bucket's master and connects to it.
func (d *bucketDialer) Dial(timeout time.Duration) (backend.Conn, error) {
	owner, err := d.f.Owner(d.k, timeout)
	if err != nil {
		return nil, err
	}
	addr := owner.Addr
	master := d.f.member(addr)
	if err := master.takeTurn(d.f.Buckets[d.k]); err != nil {
		return nil, err
	}
	conn, err := d.f.Cluster.Wire.Dial(addr, timeout)
	master.endTurn()
	if err != nil {
		return nil, diag.Announced(addr, "as CLUSTER NODES shows it", "let it announce an address that clients reach (cluster-announce-ip)", diag.ClusterRefusal(err))
	}
	c := &bucketConn{conn: conn, f: d.f, k: d.k, master: master, tag: BucketTags()[d.k]}
	d.f.mu.Lock()
	d.f.conns[c] = struct{}{}
	before := d.f.last[d.k]
	d.f.last[d.k] = owner
	d.f.mu.Unlock()
	d.f.Buckets[d.k].Owned(owner.Epoch, before.ID == owner.ID)
	if before.Addr != "" && before.Addr != addr {
		d.f.gone(before.Addr, c) // it hangs, perhaps, and cannot say so itself
	}
	if before.ID != "" && before.ID != owner.ID {
		d.f.Buckets[d.k].Replaced(node.OldMaster{Addr: before.Addr, ID: before.ID}, owner.ID)
	}
	return c, nil
}

// Retired asks an old owner of the bucket itself.
func (d *bucketDialer) Retired(old node.OldMaster, timeout time.Duration) bool {
	view := d.f.member(old.Addr).ownView(timeout)
	return view != nil && view.Yields(d.k, old.ID)
}

// Yields says that the one node that answered is the one with that id, and knows of
// another owner of a bucket.
func (v *View) Yields(k int, id string) bool {
	owner := v.Owners[k].ID
	return len(v.said) == 1 && v.said[0] == id && owner != "" && owner != id
}
