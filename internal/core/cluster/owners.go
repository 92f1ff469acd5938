package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/locate"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/trust"
)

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

// publishedView is the result of a lookup and its start time, which can be read without waiting for a lookup.
type publishedView struct {
	*mergedView
	asked clock.Moment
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

// Join creates the voter for one vote of the Cluster, and the voters of its buckets. The buckets get consecutive seal
// indexes, starting at c.SealIndex.
func (o *Owners) Join(vote *Vote, c node.Config, w node.Watcher) (all *node.Voter, parts []*node.Voter) {
	c.Kind = trust.Bucket
	c.ClusterVotes = vote.Cluster.Votes
	o.testMode = c.Deployment.IsTestMode()
	o.takesProxies = !c.Deployment.HasQuarantine()
	o.patience = cmp.Or(o.patience, c.Patience)
	o.lookupPace = hedge.Pace{Patience: o.patience}
	c.Patience = o.patience

	from, to := bucketsOf(vote.Index, c.ClusterVotes)
	for k := from; k < to; k++ {
		part := c
		part.Name = bucketName(c.Name, k)
		part.SealIndex = c.SealIndex + k - from
		o.buckets[k] = node.NewVoter(part, &bucketDialer{owners: o, bucket: k, name: part.Name}, o.clock, w)
	}

	parts = o.buckets[from:to]
	at := func(key string) int { return BucketFor(key, vote.Index, c.ClusterVotes) - from }
	return node.NewBuckets(c, &PlacedVote{vote, o}, o.clock, parts, at), parts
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

// freshView returns the result of a lookup that is new, or has just ended.
func (o *Owners) freshView(ctx context.Context) (publishedView, error) {
	calledAt := time.Now()
	return hedge.InTurn(ctx, o.lookups, func(ctx context.Context) (publishedView, error) {
		err := o.refresh(ctx, calledAt)
		return publishedView{o.view, o.viewAsked}, err
	})
}

// Owner returns the master of bucket k. It runs a lookup unless a recent one shows that master.
func (o *Owners) Owner(k int) (BucketOwner, error) {
	owner, _, err := o.findOwner(o.ctx, k, BucketOwner{})
	return owner, err
}

// findOwner returns the master of bucket k, and the start time of the lookup that reported it. The published view is
// used, even during another lookup, if it is recent enough for a bucket to vote and shows an owner other than suspect.
// A bucket that redials passes the owner that it dialed last as suspect, since that one may have been replaced.
func (o *Owners) findOwner(ctx context.Context, k int, suspect BucketOwner) (owner BucketOwner, asked clock.Moment, err error) {
	// The margin leaves the bucket time for its next confirmation before this one expires.
	if s := o.published.Load(); s != nil && clock.Quick(o.clock).LongestSince(s.asked.Instant) < trust.ConfirmationTTL-node.ConfirmEvery {
		owner = s.Owners[k]
		if owner != suspect && owner.ID != "" {
			return owner, s.asked, nil
		}
	}

	view, err := o.freshView(ctx)
	if err != nil {
		return BucketOwner{}, asked, err
	}
	owner = view.Owners[k]
	asked = view.asked
	if owner.ID == "" {
		err = fmt.Errorf("no master serves slot %d; see redis-cli --cluster check", BucketSlot(k))
	}
	return owner, asked, err
}

// hasRecentView reports whether the last lookup succeeded and began less than age ago. It needs a turn of o.lookups.
func (o *Owners) hasRecentView(age time.Duration) bool {
	return o.view != nil && o.lookupErr == nil && clock.Quick(o.clock).LongestSince(o.viewAsked.Instant) < age
}

// confirm reports to the voter of bucket k whether its master is still the owner, after a new lookup if one is due.
func (o *Owners) confirm(ctx context.Context, k int) error {
	calledAt := time.Now()
	_, err := hedge.InTurn(ctx, o.lookups, func(ctx context.Context) (none struct{}, err error) {
		if o.hasRecentView(node.ConfirmEvery) {
			o.confirmOrDrop(k) // the bucket may have connected on the basis of an older view
			return none, nil
		}
		return none, o.refresh(ctx, calledAt)
	})
	return err
}

// canReuseLookup reports whether the last lookup serves a caller that arrived at calledAt: it has just ended, and either
// failed, or began at most locate.LookupTTL before calledAt. It needs a turn of o.lookups.
func (o *Owners) canReuseLookup(calledAt time.Time) bool {
	if time.Since(o.lookupEnded) > locate.LookupTTL {
		return false
	}
	if o.lookupErr != nil {
		return locate.IsFailureCurrent(o.lookupErr, o.lookupEnded, calledAt)
	}

	// The monotonic clock misses a suspend, so hasRecentView checks the age again, by a clock that does not.
	return calledAt.Sub(o.lookupBegan) <= locate.LookupTTL && o.hasRecentView(trust.ConfirmationTTL)
}

// refresh looks up the owners, and confirms or drops every connected bucket. It needs a turn of o.lookups.
func (o *Owners) refresh(ctx context.Context, calledAt time.Time) error {
	// A slow lookup serves all callers that waited for it. Otherwise each bucket would run its own, one after the
	// other.
	if o.canReuseLookup(calledAt) {
		return o.lookupErr
	}

	o.lookupBegan = time.Now()
	addrs := o.lookupAddrs()
	found, err := hedge.Do(ctx, hedge.Attempts[publishedView]{
		Try:     func(ctx context.Context) (publishedView, error) { return o.lookUp(ctx, addrs) },
		Timeout: o.timeout, Pace: &o.lookupPace, Group: &o.wg,
	})

	// Even a lookup without a majority may have shown which addresses lead to the same server.
	if found.mergedView != nil {
		o.learnAliases(found.mergedView)
	}

	o.lookupEnded = time.Now()
	o.lookupErr = err
	if err != nil {
		o.published.Store(nil)
		return err
	}

	last := o.view
	o.mu.Lock()
	o.view = found.mergedView
	o.viewAsked = found.asked
	o.mu.Unlock()
	o.home.Confirm(found.members())
	o.published.Store(&found)
	o.routes.keepOnly(found.mergedView)

	for k := range Buckets {
		o.confirmOrDrop(k)
	}

	if last != nil && last.Owners != found.Owners {
		o.handleNewOwners()
	}

	o.closeUnused(o.lookupAddrs())
	return nil
}

// confirmOrDrop confirms the master of bucket k if the bucket is connected, or drops its connection if the view shows
// another owner. All buckets of a replaced master thus start their quarantines together, and early. It needs a turn of
// o.lookups.
func (o *Owners) confirmOrDrop(k int) {
	o.mu.Lock()
	c := o.conns[k]
	o.mu.Unlock()

	switch owner := o.view.Owners[k]; {
	case c == nil:
	case owner.ID == c.owner.ID && owner.Addr == c.owner.Addr:
		o.buckets[k].ConfirmEpoch(owner.Epoch, o.viewAsked)
	default:
		o.buckets[k].Drop()
	}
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
