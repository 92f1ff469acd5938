package cluster

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/locate"
	"github.com/redlock-go/redlock/internal/core/node"
)

// This file has the state of an Owners, and keeps track of its members and of the buckets' connections. confirm.go has its
// main work.

// Owners is one Locker's run-time state for a Cluster: the owner of each bucket, the buckets' voters, and one
// connection to each master.
type Owners struct {
	Cluster *Cluster
	buckets [Buckets]*node.Voter // nil for the buckets of a vote that is not in the node list
	clock   clock.Source
	timeout time.Duration

	testMode     bool            // set by Join; miniredis may play the Cluster (double.go)
	takesProxies bool            // set by Join for best effort; a link need not show its member's node ID (sender.go)
	patience     *hedge.Patience // set by Join; that of the first vote serves all

	ctx    context.Context // for dials and lookups; canceled by Unfollow
	cancel context.CancelFunc
	wg     sync.WaitGroup // counts queries in flight and the links' readers

	lookups                  *hedge.Turns      // admits one lookup at a time, and guards the fields of this block
	lookupPace               hedge.Pace        // of the attempts within the lookups
	view                     *mergedView       // the result of the last successful lookup; written with mu held too
	viewAsked                clock.Moment      // when that lookup began
	lookupBegan, lookupEnded time.Time         // when the last lookup began and ended
	lookupErr                error             // the error of the last lookup
	aliases                  map[string]string // by configured address, the different one that its server announces

	published atomic.Pointer[publishedView] // nil unless the last lookup succeeded
	routes    routes
	home      locate.Home
	dials     atomic.Uint64 // number of finished dials of all members

	mu      sync.Mutex
	conns   [Buckets]*bucketConn // nil while a bucket is not connected
	members map[string]*member   // by address
	outages map[string]*outage   // by the address of the owner
}

// NewOwners returns the Owners of c for one Locker. timeout is the node timeout.
func NewOwners(c *Cluster, source clock.Source, timeout time.Duration) *Owners {
	o := &Owners{
		Cluster: c, clock: source, timeout: timeout,
		members: make(map[string]*member), outages: make(map[string]*outage), aliases: make(map[string]string),
	}
	o.ctx, o.cancel = context.WithCancel(context.Background())
	o.lookups = hedge.NewTurns(o.ctx, &o.wg)
	return o
}

// Bucket returns the voter of bucket k, or nil if its vote is not in the node list.
func (o *Owners) Bucket(k int) *node.Voter { return o.buckets[k] }

// Start connects every bucket; otherwise each connects at its first call. That is needed when a seal is to be written,
// since all buckets are read before any is sealed, and in cache mode, where a server would evict an idle bucket's keys.
func (o *Owners) Start() {
	for _, v := range o.buckets {
		if v != nil {
			v.Start()
		}
	}
}

// Unfollow cancels dials and lookups for good, when the Locker closes. The connections stay open until Close, so that
// the buckets can send their remaining calls.
func (o *Owners) Unfollow() { o.cancel() }

// Close closes the connections and waits for their goroutines. Unfollow must be called, and the buckets' voters closed,
// first.
func (o *Owners) Close() {
	o.mu.Lock()
	for _, m := range o.members {
		m.disconnect()
	}
	o.mu.Unlock()

	// The readers take o.mu as they end, so wait without it.
	o.wg.Wait()
}

// Owner returns the master of bucket k. It runs a lookup unless a recent one shows that master.
func (o *Owners) Owner(k int) (BucketOwner, error) {
	owner, _, err := o.findOwner(o.ctx, k, BucketOwner{})
	return owner, err
}

// Masters returns the IDs of the masters that own buckets, according to the last successful lookup. They identify the
// Cluster when clients compare their node lists.
func (o *Owners) Masters() (ids []string) {
	view := o.lastView()
	for k := 0; view != nil && k < Buckets; k++ {
		if id := view.Owners[k].ID; id != "" && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// lastView returns the result of the last successful lookup, or nil. It does not wait for a lookup in progress.
func (o *Owners) lastView() *mergedView {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.view
}

// retain returns the member at addr, creating it if necessary. closeUnused leaves it open until release is called.
func (o *Owners) retain(addr string) *member {
	o.mu.Lock()
	defer o.mu.Unlock()

	m := o.members[addr]
	if m == nil {
		m = newMember(o, addr)
		o.members[addr] = m
	}
	m.refs++
	return m
}

// keepForInquiry makes closeUnused leave m open until the next round of an inquiry.
func (o *Owners) keepForInquiry(m *member) {
	o.mu.Lock()
	defer o.mu.Unlock()
	m.inquiredAt = time.Now()
}

// isInUse reports whether m is retained, or kept for an inquiry. Owners.mu must be held.
func (m *member) isInUse() bool {
	return m.refs > 0 || time.Since(m.inquiredAt) < node.InquiryLinger
}

func (o *Owners) release(m *member) {
	o.mu.Lock()
	defer o.mu.Unlock()
	m.refs--
}

// closeUnused disconnects and forgets the members that neither a bucket, a query nor an inquiry uses, except those at the addresses in keep.
func (o *Owners) closeUnused(keep []string) {
	o.mu.Lock()
	defer o.mu.Unlock()

	for addr, m := range o.members {
		if !m.isInUse() && !slices.Contains(keep, addr) {
			m.forget()
			m.disconnect()
			delete(o.members, addr)
		}
	}
}

func (o *Owners) attach(c *bucketConn) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.conns[c.bucket] = c
}

func (o *Owners) detach(c *bucketConn) {
	o.mu.Lock()
	defer o.mu.Unlock()

	// The bucket may have attached a newer connection, or never have attached c.
	if o.conns[c.bucket] == c {
		o.conns[c.bucket] = nil
	}
	c.master.refs--
}

// isAttached reports whether bucket k is connected over l.
func (o *Owners) isAttached(k int, l *link) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.conns[k] != nil && o.conns[k].link == l
}

// dropBuckets makes all buckets that used the closed link l reconnect, including idle ones. If the server has hung up on
// an idle link, each bucket decides when.
func (o *Owners) dropBuckets(l *link) {
	// Each call below waits for a voter's mutex. The loop uses a copy of the array, so that o.mu stays free meanwhile
	// for the buckets that are already reconnecting.
	o.mu.Lock()
	conns := o.conns
	o.mu.Unlock()

	for k, c := range conns {
		switch {
		case c == nil || c.link != l:
		case l.hungUp:
			o.buckets[k].HandleHangUp()
		default:
			o.buckets[k].Drop()
		}
	}
}

// masterAddrs returns the addresses of the masters in the last successful lookup.
func (o *Owners) masterAddrs() []string {
	if view := o.lastView(); view != nil {
		return view.masterAddrs()
	}
	return nil
}

// lookupAddrs returns the addresses that every lookup queries: the known masters and the configured members. It omits a
// configured address that is an alias of a known master, so that each server has only one connection.
func (o *Owners) lookupAddrs() []string {
	addrs := o.masterAddrs()
	for _, given := range o.Cluster.Addrs {
		if !slices.Contains(addrs, o.aliases[given]) {
			addrs = append(addrs, given)
		}
	}
	return addrs
}

// learnAliases remembers the addresses that the configured members have in view, where they differ.
func (o *Owners) learnAliases(view *mergedView) {
	for _, a := range view.answered {
		if announced := view.listings[a.id].addr; announced != a.askedAt && slices.Contains(o.Cluster.Addrs, a.askedAt) {
			o.aliases[a.askedAt] = announced
		}
	}
}
