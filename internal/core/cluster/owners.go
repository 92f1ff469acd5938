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
	asked  sync.WaitGroup // of questions that are out, and of the connections' readers

	look         chan struct{} // one look-up at a time; it guards:
	view         *View         // of the last one that succeeded…
	viewAsked    clock.Moment  // …and when that began
	began, ended time.Time     // of the last one
	err          error
	aliases      map[string]string // see View.aliases

	usable atomic.Pointer[usableView] // nil unless the last look-up has succeeded

	mu      sync.Mutex
	conns   [Buckets]*bucketConn // nil without
	members map[string]*member   // by their addresses
}

// usableView is what a look-up has found, for buckets that do not wait for the turn to look.
type usableView struct {
	*View
	asked clock.Moment
}

// NewOwners begins the work with a Cluster. timeout is the node timeout.
func NewOwners(c *Cluster, source clock.Source, timeout time.Duration) *Owners {
	f := &Owners{Cluster: c, clock: source, timeout: timeout, members: make(map[string]*member), aliases: make(map[string]string), look: make(chan struct{}, 1)}
	f.ctx, f.cancel = context.WithCancel(context.Background())
	return f
}

// Join returns a vote of the Cluster, and the voters of its buckets, whose seals have the places from c.Place on.
func (f *Owners) Join(vote *Vote, c node.Config, w node.Watcher) (all *node.Voter, parts []*node.Voter) {
	c.Kind, c.Votes = node.Bucket, vote.Cluster.Votes
	from, to := bucketsOf(vote.Index, c.Votes)
	for k := from; k < to; k++ {
		part := c
		part.Name, part.SealIndex = bucketName(c.Name, k), c.SealIndex+k-from
		f.buckets[k] = node.NewVoter(part, &bucketDialer{f: f, k: k, name: part.Name}, f.clock, w)
	}
	parts = f.buckets[from:to]
	at := func(key string) int { return BucketFor(key, vote.Index, c.Votes) - from }
	return node.NewBuckets(c, &PlacedVote{vote, f}, f.clock, parts, at), parts
}

// Bucket returns the voter of bucket k; nil if its vote is not in the list.
func (f *Owners) Bucket(k int) *node.Voter { return f.buckets[k] }

// Start connects every bucket.
func (f *Owners) Start() {
	for _, v := range f.buckets {
		if v != nil {
			v.Start()
		}
	}
}

// Unfollow ends dials and look-ups. The connections stay, for what the buckets still have to send.
func (f *Owners) Unfollow() { f.cancel() }

// Close ends the connections, and waits for what ran on them. The buckets are closed before.
func (f *Owners) Close() {
	f.mu.Lock()
	for _, m := range f.members {
		m.hangUp()
	}
	f.mu.Unlock()
	f.asked.Wait()
}

// looking runs do with the turn to look.
func (f *Owners) looking(do func() error) error {
	select {
	case f.look <- struct{}{}:
	case <-f.ctx.Done():
		return diag.ErrClosed
	}
	defer func() { <-f.look }()
	return do()
}

// Owner returns the master of bucket k.
func (f *Owners) Owner(k int) (BucketOwner, error) {
	owner, _, err := f.ownerBut(k, BucketOwner{})
	return owner, err
}

// ownerBut returns the master of bucket k, and when the masters were asked who named it. A view that a bucket may
// still vote by serves, also while the next look-up is out, unless it names doubted, or nobody.
func (f *Owners) ownerBut(k int, doubted BucketOwner) (o BucketOwner, asked clock.Moment, err error) {
	if s := f.usable.Load(); s != nil && clock.Quick(f.clock).Since(s.asked.Instant) < node.ConfirmationTTL-node.ConfirmEvery {
		if o = s.Owners[k]; o != doubted && o.ID != "" {
			return o, s.asked, nil
		}
	}
	came := time.Now()
	err = f.looking(func() error {
		if err := f.refresh(came); err != nil {
			return err
		}
		if o, asked = f.view.Owners[k], f.viewAsked; o.ID == "" {
			return fmt.Errorf("no master serves slot %d; see redis-cli --cluster check", BucketSlot(k))
		}
		return nil
	})
	return o, asked, err
}

// hasView reports whether the last look-up has succeeded, and began less than age ago.
func (f *Owners) hasView(age time.Duration) bool {
	return f.view != nil && f.err == nil && clock.Quick(f.clock).Since(f.viewAsked.Instant) < age
}

// confirm tells bucket k whether its master is still the owner.
func (f *Owners) confirm(k int) error {
	came := time.Now()
	return f.looking(func() error {
		if f.hasView(node.ConfirmEvery) {
			f.tell(k) // it may have been opened by an older view
			return nil
		}
		return f.refresh(came)
	})
}

// refresh looks the owners up, unless that was just done, and tells all buckets.
func (f *Owners) refresh(came time.Time) error {
	// A slow look-up serves all who have waited for it. Else each bucket would make its own, one after the other.
	if time.Since(f.ended) <= node.LookupTTL && (f.err != nil || came.Sub(f.began) <= node.LookupTTL && f.hasView(node.ConfirmationTTL)) { // time.Since knows of no suspend
		return f.err
	}
	f.began = time.Now()
	asked := clock.Quick(f.clock)
	view, err := f.lookUp()
	if f.ended, f.err = time.Now(), err; err != nil {
		f.usable.Store(nil)
		return err
	}
	f.view, f.viewAsked = view, asked
	f.usable.Store(&usableView{view, asked})
	for k := range Buckets {
		f.tell(k)
	}
	f.sweep(f.firstAsked())
	return nil
}

// tell confirms the master of a bucket that is connected, or drops the bucket if the view names another. So where a
// master was replaced, the quarantines of all its buckets start together and early.
func (f *Owners) tell(k int) {
	f.mu.Lock()
	c := f.conns[k]
	f.mu.Unlock()
	switch o := f.view.Owners[k]; {
	case c == nil:
	case o.ID == c.owner.ID && o.Addr == c.owner.Addr:
		f.buckets[k].ConfirmEpoch(o.Epoch, f.viewAsked)
	default:
		f.buckets[k].Drop()
	}
}

// Masters returns the ids of the masters, as far as they were looked up.
func (f *Owners) Masters() (ids []string) {
	_ = f.looking(func() error {
		for k := 0; f.view != nil && k < Buckets; k++ {
			if id := f.view.Owners[k].ID; id != "" && !slices.Contains(ids, id) {
				ids = append(ids, id)
			}
		}
		return nil
	})
	return ids
}

// use returns the server at an address, which keeps its connection at least until release.
func (f *Owners) use(addr string) *member {
	f.mu.Lock()
	defer f.mu.Unlock()
	m := f.members[addr]
	if m == nil {
		m = newMember(f, addr)
		f.members[addr] = m
	}
	m.users++
	return m
}

func (f *Owners) release(m *member) {
	f.mu.Lock()
	defer f.mu.Unlock()
	m.users--
}

// sweep ends the connections that nobody uses, but for those to the given addresses.
func (f *Owners) sweep(keep []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for addr, m := range f.members {
		if m.users == 0 && !slices.Contains(keep, addr) {
			m.hangUp()
			delete(f.members, addr)
		}
	}
}

func (f *Owners) attach(c *bucketConn) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.conns[c.k] = c
}

func (f *Owners) detach(c *bucketConn) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.conns[c.k] = nil
	c.master.users--
}

// dropBuckets makes the buckets of a connection that has ended connect anew, the idle ones too.
func (f *Owners) dropBuckets(l *link) {
	f.mu.Lock()
	conns := f.conns
	f.mu.Unlock()
	for k, c := range conns {
		if c != nil && c.link == l {
			f.buckets[k].Drop()
		}
	}
}
