package cluster

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/locate"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file collects the evidence with which package trust may shorten a bucket's quarantine after a failover: that no
// earlier master still grants locks. The epochs do not show whether there was more than one failover, so every server
// that may have owned the bucket in between must be queried directly.

// nodeEntry is one line of a reply to CLUSTER NODES.
type nodeEntry struct {
	id     string
	master string // the ID of the member's master; "" for a master
	epoch  int64
	slots  string
}

// addEntry records a line of CLUSTER NODES, unless the member is still in its handshake.
func (v *mergedView) addEntry(fields []string, epoch int64) {
	if hasFlag(fields, "handshake") {
		return
	}

	if v.entries == nil {
		v.entries = make(map[nodeEntry]bool)
	}
	entry := nodeEntry{
		id:     fields[idField],
		master: strings.Trim(fields[masterField], "-"),
		epoch:  epoch,
		slots:  strings.Join(fields[firstSlotField:], " "),
	}
	v.entries[entry] = true
}

// countReplicas returns how many members are listed as replicas of the master id, and as nothing else in any reply.
func (v *mergedView) countReplicas(id string) int {
	replicas := make(map[string]bool)
	for e := range v.entries {
		if e.master == id {
			replicas[e.id] = true
		}
	}

	// The entries come from several replies. A member that one of them shows in another role may have been promoted.
	for e := range v.entries {
		if e.master != id {
			delete(replicas, e.id)
		}
	}
	return len(replicas)
}

// peer is a member that is to be asked.
type peer struct {
	id   string
	addr string // "" if no reply shows one
}

// possibleMasters returns the servers, other than the owner, that may have been the master of bucket k
// in the given epoch or later. These are masters that have no slots or still claim the bucket, their replicas, and the
// owner's replicas.
func (v *mergedView) possibleMasters(k int, epoch int64) (peers []peer) {
	owner := v.Owners[k].ID
	masters := map[string]bool{owner: true}
	for e := range v.entries {
		// A master that was replaced is listed without slots, but may not know that yet.
		slotless := e.slots == "" //mutant:SlotlessUnasked false
		mayOwn := slotless || hasSlot(strings.Fields(e.slots), BucketSlot(k))
		if e.master == "" && e.epoch >= epoch && mayOwn {
			masters[e.id] = true
		}
	}

	// A replica that still follows a replaced master may have been the master in between, too.
	for e := range v.entries {
		followsOne := masters[e.master] //mutant:StrayUnasked e.master == owner
		inShard := masters[e.id] || followsOne
		if e.id != owner && inShard {
			peers = append(peers, peer{e.id, v.listings[e.id].addr})
		}
	}

	slices.SortFunc(peers, func(a, b peer) int { return strings.Compare(a.id, b.id) })
	return slices.Compact(peers)
}

// Peers queries the bucket's master, and the servers that mergedView.possibleMasters returns. q.Epoch is the config
// epoch under which the old master was sealed. The zero result proves nothing.
func (d *bucketDialer) Peers(ctx context.Context, q trust.Question, _ time.Duration) trust.Peers {
	o := d.owners
	if d.rounds.takeFruitless(q) {
		return trust.Peers{}
	}

	view, err := o.freshView(ctx)
	if err != nil {
		return trust.Peers{}
	}

	// A server that cannot be asked may still grant locks, so the answers of the others would prove nothing.
	master := view.Owners[d.bucket]
	others := view.possibleMasters(d.bucket, q.Epoch)
	lacksAddr := func(p peer) bool { return p.addr == "" }
	if master.ID == "" || len(others) > MaxAddrs || slices.ContainsFunc(others, lacksAddr) {
		return trust.Peers{}
	}

	m := o.retain(master.Addr)
	defer o.release(m)
	round := m.askPeers(master.ID, others)
	d.rounds = seenRounds{question: q, own: round, ownAt: time.Now(), last: round}
	return round.peers
}

// askPeers queries this server, which must have the given node ID, and its peers.
// Buckets that wait share the next round. A round also compares the
// servers' clocks, and with one round for each bucket, the replies would be so slow that the clocks would appear to be
// far apart.
func (m *member) askPeers(id string, peers []peer) *round {
	before := m.peersQueries.Load()
	m.peersSem <- struct{}{}
	defer func() { <-m.peersSem }()

	// Only a round that started after this call is shared, since an earlier one may predate the failover.
	if last := m.lastRound.Load(); m.peersQueries.Load() > before && slices.Equal(last.asked, peers) {
		return last
	}

	m.peersQueries.Add(1)
	others := make([]locate.Asker, len(peers))
	for i, p := range peers {
		other := m.owners.retain(p.addr)
		defer m.owners.release(other)
		defer m.owners.keepForInquiry(other)
		others[i] = func() backend.Reply { return other.identify(p.id) }
	}

	master := func() backend.Reply { return m.identify(id) }
	r := &round{by: m, asked: peers, peers: locate.AskPeers(master, master(), others)}
	r.ended = time.Now()
	m.lastRound.Store(r)
	return r
}

// identify sends the calls of a [locate.Asker]. Without an answer from the member with the given node ID it returns the
// zero Reply, which proves nothing.
func (m *member) identify(id string) backend.Reply {
	l, _, err := m.connect(m.owners.ctx)
	if err != nil {
		return backend.Reply{}
	}

	replies, err := l.awaitRequest(m.owners.ctx, l.send(locate.IdentifyCalls()), m.owners.timeout)
	if err != nil {
		return backend.Reply{}
	}

	// Any replica at the address of an old master would otherwise show that this master has stepped down.
	err = m.verify(m.owners.ctx, l, id) //mutant:AnyPeer skip
	if err != nil {
		return backend.Reply{}
	}
	return replies[0]
}
