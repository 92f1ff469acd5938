package cluster

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
)

// This file asks the servers of a shard after a failover. The epochs do not tell whether there was more than one, so
// every server that may have had the bucket in between has to speak for itself.

// listing is a node as one answer to CLUSTER NODES has it.
type listing struct {
	id, addr string
	master   string // whose replica it is; "" for a master
	epoch    int64
	slots    string
}

// list records a line of CLUSTER NODES.
func (v *View) list(fields []string, addr string, epoch int64) {
	if strings.Contains(fields[2], "handshake") {
		return
	}
	if v.listed == nil {
		v.listed = make(map[listing]bool)
	}
	v.listed[listing{fields[0], addr, strings.Trim(fields[3], "-"), epoch, strings.Join(fields[8:], " ")}] = true
}

// PossibleMasters returns the addresses of the servers, but for its owner, that may have been the master of bucket k under
// that epoch or a later one: masters that have no slots or still claim the bucket, their replicas, and the owner's.
// "" stands for one without an address.
func (v *View) PossibleMasters(k int, epoch int64) (addrs []string) {
	owner := v.Owners[k].ID
	masters := map[string]bool{owner: true}
	for l := range v.listed {
		if l.master == "" && l.epoch >= epoch && (l.slots == "" || hasSlot(strings.Fields(l.slots), BucketSlot(k))) {
			masters[l.id] = true
		}
	}
	for l := range v.listed {
		if l.id != owner && (masters[l.id] || masters[l.master]) {
			addrs = append(addrs, l.addr)
		}
	}
	slices.Sort(addrs)
	return slices.Compact(addrs)
}

// Peers asks the bucket's master and its bystanders.
func (d *bucketDialer) Peers(_ context.Context, q node.Question, _ time.Duration) node.Peers {
	f, came := d.f, time.Now()
	var master string
	var others []string
	err := f.looking(func() error {
		if err := f.refresh(came); err != nil {
			return err
		}
		master, others = f.view.Owners[d.k].Addr, f.view.PossibleMasters(d.k, q.Epoch)
		return nil
	})
	if err != nil || master == "" || len(others) > MaxAddrs || slices.Contains(others, "") {
		return node.Peers{}
	}
	m := f.use(master)
	defer f.release(m)
	return m.askKin(others)
}

// askKin asks the server and those at the addresses. All buckets that wait share the next round: each for itself, they
// would keep the servers so busy that their clocks seemed far apart.
func (m *member) askKin(addrs []string) node.Peers {
	before := m.inquired.Load()
	m.inquiring <- struct{}{}
	defer func() { <-m.inquiring }()
	if m.inquired.Load() > before && slices.Equal(m.kinAt, addrs) {
		return m.kin
	}
	m.inquired.Add(1)
	others := make([]node.Asker, len(addrs))
	for i, addr := range addrs {
		other := m.f.use(addr)
		defer m.f.release(other)
		others[i] = other.describe
	}
	m.kin, m.kinAt = node.AskPeers(m.describe, m.describe(), others), addrs
	return m.kin
}

// describe is a [node.Asker].
func (m *member) describe() backend.Reply {
	l, _, err := m.connect()
	if err != nil {
		return backend.Reply{}
	}
	replies, err := l.await(l.send(node.IdentifyCalls()), m.f.ctx.Done())
	if err != nil {
		return backend.Reply{}
	}
	return replies[0]
}
