package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
)

// Owners is a Cluster at work for one Locker: who owns which bucket, the buckets' voters, and one connection to each
// master.
type Owners struct {
	Cluster *Cluster
	buckets [Buckets]*node.Voter // nil where the vote is not in the list
	clock   clock.Source
	timeout time.Duration

	ctx    context.Context // of dials and look-ups; it ends with Unfollow
	cancel context.CancelFunc
	wg     sync.WaitGroup // of questions that are out, and of the connections' readers

	lookupSem                chan struct{} // one look-up at a time; it guards:
	view                     *View         // of the last one that succeeded…
	viewAsked                clock.Moment  // …and when that began
	lookupBegan, lookupEnded time.Time     // of the last one
	lookupErr                error
	aliases                  map[string]string // see View.aliases

	published atomic.Pointer[publishedView] // nil unless the last look-up has succeeded

	mu      sync.Mutex
	conns   [Buckets]*bucketConn // nil without
	members map[string]*member   // by their addresses
}

// publishedView is what a look-up has found, for buckets that do not wait for the turn to look.
type publishedView struct {
	*View
	asked clock.Moment
}

// NewOwners begins the work with a Cluster. timeout is the node timeout.
func NewOwners(c *Cluster, source clock.Source, timeout time.Duration) *Owners {
	o := &Owners{Cluster: c, clock: source, timeout: timeout, members: make(map[string]*member), aliases: make(map[string]string), lookupSem: make(chan struct{}, 1)}
	o.ctx, o.cancel = context.WithCancel(context.Background())
	return o
}

// Join returns a vote of the Cluster, and the voters of its buckets, whose seals have the places from c.Place on.
func (o *Owners) Join(vote *Vote, c node.Config, w node.Watcher) (all *node.Voter, parts []*node.Voter) {
	c.Kind, c.Votes = node.Bucket, vote.Cluster.Votes
	from, to := bucketsOf(vote.Index, c.Votes)
	for k := from; k < to; k++ {
		part := c
		part.Name, part.SealIndex = bucketName(c.Name, k), c.SealIndex+k-from
		o.buckets[k] = node.NewVoter(part, &bucketDialer{owners: o, bucket: k, name: part.Name}, o.clock, w)
	}
	parts = o.buckets[from:to]
	at := func(key string) int { return BucketFor(key, vote.Index, c.Votes) - from }
	return node.NewBuckets(c, &PlacedVote{vote, o}, o.clock, parts, at), parts
}

// Bucket returns the voter of bucket k; nil if its vote is not in the list.
func (o *Owners) Bucket(k int) *node.Voter { return o.buckets[k] }

// Start connects every bucket.
func (o *Owners) Start() {
	for _, v := range o.buckets {
		if v != nil {
			v.Start()
		}
	}
}

// Unfollow ends dials and look-ups. The connections stay, for what the buckets still have to send.
func (o *Owners) Unfollow() { o.cancel() }

// Close ends the connections, and waits for what ran on them. The buckets are closed before.
func (o *Owners) Close() {
	o.mu.Lock()
	for _, m := range o.members {
		m.disconnect()
	}
	o.mu.Unlock()
	o.wg.Wait()
}

// withLookupSem runs do with the turn to look.
func (o *Owners) withLookupSem(do func() error) error {
	select {
	case o.lookupSem <- struct{}{}:
	case <-o.ctx.Done():
		return diag.ErrClosed
	}
	defer func() { <-o.lookupSem }()
	return do()
}

// Owner returns the master of bucket k.
func (o *Owners) Owner(k int) (BucketOwner, error) {
	owner, _, err := o.findOwner(k, BucketOwner{})
	return owner, err
}

// findOwner returns the master of bucket k, and when the masters were asked who named it. A view that a bucket may
// still vote by serves, also while the next look-up is out, unless it names doubted, or nobody.
func (o *Owners) findOwner(k int, suspect BucketOwner) (owner BucketOwner, asked clock.Moment, err error) {
	if s := o.published.Load(); s != nil && clock.Quick(o.clock).Since(s.asked.Instant) < node.ConfirmationTTL-node.ConfirmEvery {
		if owner = s.Owners[k]; owner != suspect && owner.ID != "" {
			return owner, s.asked, nil
		}
	}
	calledAt := time.Now()
	err = o.withLookupSem(func() error {
		if err := o.refresh(calledAt); err != nil {
			return err
		}
		if owner, asked = o.view.Owners[k], o.viewAsked; owner.ID == "" {
			return fmt.Errorf("no master serves slot %d; see redis-cli --cluster check", BucketSlot(k))
		}
		return nil
	})
	return owner, asked, err
}

// hasRecentView reports whether the last look-up has succeeded, and began less than age ago.
func (o *Owners) hasRecentView(age time.Duration) bool {
	return o.view != nil && o.lookupErr == nil && clock.Quick(o.clock).Since(o.viewAsked.Instant) < age
}

// confirm tells bucket k whether its master is still the owner.
func (o *Owners) confirm(k int) error {
	calledAt := time.Now()
	return o.withLookupSem(func() error {
		if o.hasRecentView(node.ConfirmEvery) {
			o.confirmOrDrop(k) // it may have been opened by an older view
			return nil
		}
		return o.refresh(calledAt)
	})
}

// refresh looks the owners up, unless that was just done, and tells all buckets.
func (o *Owners) refresh(calledAt time.Time) error {
	// A slow look-up serves all who have waited for it. Else each bucket would make its own, one after the other.
	if time.Since(o.lookupEnded) <= node.LookupTTL && (o.lookupErr != nil || calledAt.Sub(o.lookupBegan) <= node.LookupTTL && o.hasRecentView(node.ConfirmationTTL)) { // time.Since knows of no suspend
		return o.lookupErr
	}
	o.lookupBegan = time.Now()
	asked := clock.Quick(o.clock)
	view, err := o.lookUp()
	if o.lookupEnded, o.lookupErr = time.Now(), err; err != nil {
		o.published.Store(nil)
		return err
	}
	o.view, o.viewAsked = view, asked
	o.published.Store(&publishedView{view, asked})
	for k := range Buckets {
		o.confirmOrDrop(k)
	}
	o.closeUnused(o.lookupAddrs())
	return nil
}

// confirmOrDrop confirms the master of a bucket that is connected, or drops the bucket if the view names another. So where a
// master was replaced, the quarantines of all its buckets start together and early.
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

// Masters returns the ids of the masters, as far as they were looked up.
func (o *Owners) Masters() (ids []string) {
	_ = o.withLookupSem(func() error {
		for k := 0; o.view != nil && k < Buckets; k++ {
			if id := o.view.Owners[k].ID; id != "" && !slices.Contains(ids, id) {
				ids = append(ids, id)
			}
		}
		return nil
	})
	return ids
}

// retain returns the server at an address, which keeps its connection at least until release.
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

func (o *Owners) release(m *member) {
	o.mu.Lock()
	defer o.mu.Unlock()
	m.refs--
}

// closeUnused ends the connections that nobody uses, but for those to the given addresses.
func (o *Owners) closeUnused(keep []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for addr, m := range o.members {
		if m.refs == 0 && !slices.Contains(keep, addr) {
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
	o.conns[c.bucket] = nil
	c.master.refs--
}

// dropBuckets makes the buckets of a connection that has ended connect anew, the idle ones too.
func (o *Owners) dropBuckets(l *link) {
	o.mu.Lock()
	conns := o.conns
	o.mu.Unlock()
	for k, c := range conns {
		if c != nil && c.link == l {
			o.buckets[k].Drop()
		}
	}
}
