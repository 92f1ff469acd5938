package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
)

// Owners is a Cluster at work for one Locker: who owns which bucket, and the
// buckets' voters.
type Owners struct {
	most    int // masters that the Cluster had at a time: fewer are a failover, no mistake
	Cluster *Cluster
	Buckets [Buckets]*node.Voter // nil where the vote is not in the list
	Asked   sync.WaitGroup       // of questions that are out

	look         chan struct{} // one look-up at a time
	view         *View
	began, ended time.Time // of the last look-up
	err          error

	mu      sync.Mutex
	conns   map[*bucketConn]struct{}
	left    map[string]time.Time // when the connections to an address were dropped
	last    [Buckets]BucketOwner // to whom a bucket was connected last
	members map[string]*member   // by their addresses
	Done    chan struct{}        // closed with the Locker
}

// Owner is the bucket's master.
func (f *Owners) Owner(k int, timeout time.Duration) (BucketOwner, error) {
	came := time.Now()
	select {
	case f.look <- struct{}{}:
	case <-f.Done:
		return BucketOwner{}, diag.ErrClosed
	}
	defer func() { <-f.look }()
	f.refresh(came, timeout)
	if f.err != nil {
		return BucketOwner{}, f.err
	}
	if err := f.tooFewMasters(); err != nil {
		return BucketOwner{}, err
	}
	o := f.view.Owners[k]
	if o.ID == "" {
		return BucketOwner{}, fmt.Errorf("no master serves slot %d; see redis-cli --cluster check", BucketSlot(k))
	}
	return o, nil
}

// tooFewMasters tells of more votes than masters. Safety does not rest on it: the replies of one
// master count once (hazard H19).
func (f *Owners) tooFewMasters() error {
	all, known := f.view.size()
	f.most = max(f.most, all)
	switch {
	case !known || f.Cluster.Votes <= all:
		return nil
	case f.Cluster.Votes <= f.most:
		return diag.LookUp{Text: fmt.Sprintf("the Cluster has %d masters now, and had %d: votes must lie on different ones; bring the others back", all, f.most)}
	default:
		return diag.Wrong("votes", fmt.Sprint(f.Cluster.Votes), fmt.Sprintf("is more than the Cluster has masters (%d); votes must lie on different ones, so give at most %d, and an odd number", all, all))
	}
}

// Look asks who the owners are, and tells the buckets whose masters stayed.
func (f *Owners) Look(timeout time.Duration) {
	select {
	case f.look <- struct{}{}:
		f.refresh(time.Now(), timeout)
		<-f.look
	case <-f.Done:
	}
}

// refresh looks the owners up, unless that was just done. Whoever calls it has the turn to look.
func (f *Owners) refresh(came time.Time, timeout time.Duration) {
	// A slow look-up serves all who have waited for it. Else each bucket would make its own, one after the other.
	if time.Since(f.ended) <= node.ViewFresh && (f.err != nil || came.Sub(f.began) <= node.ViewFresh) {
		return
	}
	f.began = time.Now()
	asked := f.moment()
	view, err := f.lookUp(f.began.Add(timeout))
	if f.ended, f.err = time.Now(), err; err == nil {
		f.view = view
		f.tell(view, asked)
	}
}

// tell lets the buckets know whose masters stayed.
func (f *Owners) tell(view *View, asked clock.Moment) {
	f.mu.Lock()
	last := f.last
	f.mu.Unlock()
	for k, o := range view.Owners {
		if f.Buckets[k] != nil && o.ID != "" && o.ID == last[k].ID {
			f.Buckets[k].Stays(o.Epoch, asked)
		}
	}
}

// moment reads the clock of the buckets.
func (f *Owners) moment() (now clock.Moment) {
	for _, v := range f.Buckets {
		if v != nil {
			return clock.Quick(v.Clock)
		}
	}
	return now
}

// Masters are the ids of the masters, as far as they were looked up.
func (f *Owners) Masters() (ids []string) {
	select {
	case f.look <- struct{}{}:
	case <-f.Done:
		return nil
	}
	defer func() { <-f.look }()
	if f.view == nil {
		return nil
	}
	for _, o := range f.view.Owners {
		if o.ID != "" && !slices.Contains(ids, o.ID) {
			ids = append(ids, o.ID)
		}
	}
	return ids
}

// viewAnswer is what one node said.
type viewAnswer struct {
	addr, text string
	err        error
}

// lookUp asks the nodes given, the masters known, and the masters that they
// name, all at once, until a majority of the masters has answered: one alone may
// be an old master that has not heard yet that it was replaced (hazard H12). Only
// when those do not make one are the other nodes asked.
func (f *Owners) lookUp(deadline time.Time) (*View, error) {
	view := &View{hostnames: f.Cluster.WantsNames()}
	answers := make(chan viewAnswer, 4*MaxAddrs)
	asked := make(map[string]bool) // true until it has answered
	ask := func(addrs []string) {
		for _, addr := range addrs {
			if _, ok := asked[addr]; ok || len(asked) >= 2*MaxAddrs {
				continue
			}
			asked[addr] = true
			f.Asked.Go(func() {
				a := viewAnswer{addr: addr}
				a.text, a.err = f.Cluster.Wire.Nodes(addr, time.Until(deadline))
				answers <- a
			})
		}
	}
	ask(f.Cluster.Addrs)
	if f.view != nil {
		ask(f.view.masterAddrs())
	}
	limit := time.NewTimer(time.Until(deadline))
	defer limit.Stop()
	var all []diag.Server
	for heard := 0; heard < len(asked); heard++ {
		select {
		case a := <-answers:
			asked[a.addr] = false
			if a.err == nil {
				a.err = view.Learn(a.addr, a.text)
			}
			if a.err != nil {
				view.late = view.late || diag.IsTimeout(a.err)
				all = append(all, diag.Server{Addr: a.addr, Err: diag.Explain(diag.ClusterRefusal(a.err))})
			}
			if view.Settled() {
				return view, nil
			}
			ask(view.masterAddrs())
			if heard+1 == len(asked) {
				ask(view.addrs)
				if f.view != nil {
					ask(f.view.addrs)
				}
			}
		case <-limit.C:
			for _, addr := range node.Silent(asked) {
				all = append(all, diag.Server{Addr: addr, Err: os.ErrDeadlineExceeded})
			}
			heard, view.late = len(asked), true
		}
	}
	return nil, view.unsettled(all)
}

// unsettled says why a look-up came to nothing, and what to do.
func (v *View) unsettled(nodes []diag.Server) error {
	masters, said := v.masters()
	what, do := diag.Causes(nodes)
	if what != "" {
		what = " (" + what + ")"
	}
	var text string
	switch {
	case len(v.said) == 0 && anyConfig(nodes): // a wrong password is no outage
		return diag.Wrong("Cluster", "", "has no node that lets us in"+what+"; "+do)
	case len(v.said) == 0:
		text = "no node of the Cluster answered" + what + "; " + cmp.Or(do, "start them, or correct the addresses")
	case masters == 0:
		text = "the Cluster has no slots yet" + what + "; join its nodes with redis-cli --cluster create, or give those of another Cluster"
	default:
		text = fmt.Sprintf("%d of the Cluster's %d masters answered, and whom they name as a slot's owner needs a majority%s; "+
			"start the others, or let them announce addresses that clients reach (cluster-announce-ip)", said, masters, what)
	}
	return diag.LookUp{Text: text, Late: v.late}
}

func anyConfig(all []diag.Server) bool {
	return slices.ContainsFunc(all, func(s diag.Server) bool {
		_, ok := errors.AsType[*diag.Config](s.Err)
		return ok
	})
}

// gone is told of a connection that broke, or led to a master that is no longer
// the owner. Those of the other buckets to that address are dropped with it, so
// that where a master was replaced the quarantines of all its buckets start
// together and early. Once a second: a slot that is moved takes no other along.
func (f *Owners) gone(addr string, c *bucketConn) {
	now := time.Now()
	f.mu.Lock()
	if at, ok := f.left[addr]; ok && now.Sub(at) < time.Second {
		f.mu.Unlock()
		return
	}
	if f.left == nil || len(f.left) > MaxAddrs {
		f.left = make(map[string]time.Time)
	}
	f.left[addr] = now
	var drop []*node.Voter
	for other := range f.conns {
		if other != c && other.master.addr == addr {
			drop = append(drop, f.Buckets[other.k])
		}
	}
	f.mu.Unlock()
	for _, v := range drop {
		v.Drop()
	}
}

// member is what the buckets share of the server at an address.
func (f *Owners) member(addr string) *member {
	f.mu.Lock()
	defer f.mu.Unlock()
	m := f.members[addr]
	if m == nil {
		if len(f.members) > 4*MaxAddrs {
			clear(f.members)
		}
		m = newMember(addr, f.Cluster.Wire, f.Done)
		f.members[addr] = m
	}
	return m
}

// NewOwners begins the work with a Cluster.
func NewOwners(c *Cluster) *Owners {
	return &Owners{Cluster: c, conns: make(map[*bucketConn]struct{}), members: make(map[string]*member), look: make(chan struct{}, 1), Done: make(chan struct{})}
}

// Join makes a vote of the Cluster of v: a voter for each of its buckets, whose seals have the
// places from the given one on. need is called when one of them wants a seal.
func (f *Owners) Join(v *node.Voter, vote *Vote, place int, need func()) []*node.Voter {
	v.Dialer = &PlacedVote{vote, f}
	v.State.Votes = vote.Cluster.Votes
	from, to := bucketsOf(vote.Index, vote.Cluster.Votes)
	v.Buckets = &node.Buckets{At: func(key string) int { return BucketFor(key, vote.Index, vote.Cluster.Votes) - from }}
	for k := from; k < to; k++ {
		d := &bucketDialer{f, k, bucketName(v.State.Name, k)}
		n := node.NewState(v.State.Index, d.name, 0, v.State.Deployment, v.State.Timeout)
		n.Place, n.Votes, n.Lag = place+k-from, vote.Cluster.Votes, v.State.Lag
		b := node.NewVoter(n, d, v.Clock)
		b.OnNote, b.OnAsked, b.OnNeed = v.OnNote, v.OnAsked, need
		f.Buckets[k] = b
		v.Buckets.All = append(v.Buckets.All, b)
	}
	return v.Buckets.All
}

// Start connects every bucket.
func (f *Owners) Start() {
	for _, v := range f.Buckets {
		if v != nil {
			v.Start()
		}
	}
}
