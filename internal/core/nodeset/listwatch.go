package nodeset

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
)

// This file is how a Locker says on its nodes by which list it votes, and warns of clients
// that vote by another one (lists.go). It does so beside the calls of its users, while
// leases are won or renewed: who only looks, or rests, holds no name together with others.

const (
	// ListsEvery is how often a client looks at the lists of the others.
	ListsEvery = 15 * time.Second
	// ListsKept is for how long a list that is not in use any more is remembered: that of
	// who locks once a minute is there when somebody else looks.
	ListsKept = 3 * time.Minute
	// listsWarn is how often a Locker warns while it goes on.
	listsWarn = time.Minute
)

// Lists is when a client looks, and whom it tells.
type Lists struct {
	*Set
	Warn func(subject, text string, args ...any)
	Tell func(nodes, instead []string) // ours on which somebody does not vote, and on which that one does

	voted atomic.Bool // leases were won or renewed since the last look

	mu    sync.Mutex
	works bool // its goroutine is there
	Quiet bool
	first chan struct{} // closed with the first look; nil before that begins
	Looks sync.WaitGroup

	// Of the goroutine, of which there is one at a time.
	looked bool
	warned [2]time.Duration // of lists that differ, and of addresses; of our monotonic clock
}

// mayWarn says whether it is time to, and records that it is done.
func mayWarn(last *time.Duration, now time.Duration) bool {
	if *last != 0 && now-*last < listsWarn {
		return false
	}
	*last = now
	return true
}

// Votes is called whenever a lease is won or renewed. It costs one look at a flag.
func (w *Lists) Votes() {
	if w.voted.Load() {
		return
	}
	w.voted.Store(true)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.works || w.Quiet {
		return
	}
	w.works = true
	if w.first == nil {
		w.first = make(chan struct{})
	}
	w.Looks.Go(w.work)
}

// work looks every now and then, until nothing was won or renewed between two looks.
func (w *Lists) work() {
	for over := false; !over; {
		w.voted.Store(false)
		w.compareLists()
		next := ListsEvery
		if !w.looked {
			w.looked = true
			close(w.first)
			next /= 3 // it takes two looks to tell which of two lists was in use when
		}
		if !w.rest(next) {
			return
		}
		w.mu.Lock()
		w.works = w.voted.Load()
		over = !w.works
		w.mu.Unlock()
	}
}

// ownersEvery is how often a client asks who owns a Cluster's slots, while it locks. Whether a master
// stayed shows from two looks that are less than a quarantine apart, which is 14 s at least.
const ownersEvery = 5 * time.Second

// rest is the pause between two looks at the lists. False: the Locker was closed.
func (w *Lists) rest(d time.Duration) bool {
	for ; w.lookAtOwners() && d > ownersEvery; d -= ownersEvery {
		if !w.Pause(context.Background(), ownersEvery) {
			return false
		}
	}
	return w.Pause(context.Background(), d)
}

// lookAtOwners says whether votes lie in Clusters, whose owners it has asked for.
func (w *Lists) lookAtOwners() (some bool) {
	for _, v := range w.Voters {
		if vote, ok := v.Dialer.(*cluster.PlacedVote); ok {
			vote.Owners.Look(v.State.Timeout)
			some = true
		}
	}
	return some
}

// Finish lets the first look end, if it is out: a process that runs for a moment is to be
// seen, too. Later ones say nothing new.
func (w *Lists) Finish(patience time.Duration) {
	w.mu.Lock()
	w.Quiet = true
	first := w.first
	w.mu.Unlock()
	if first == nil {
		return
	}
	t := time.NewTimer(patience)
	defer t.Stop()
	select {
	case <-first:
	case <-t.C:
	}
}

// compareLists says by which list we vote, and warns of who votes by another.
func (w *Lists) compareLists() {
	if !w.mayDiffer() && !slices.ContainsFunc(w.Voters, (*node.Voter).OwnAddress) {
		return
	}
	own := w.meetNodes()
	defer own.close()
	w.compareAddresses(own)
	if len(own.Nodes) == 0 || !w.mayDiffer() {
		return
	}
	text := own.text()
	said := own.ask(func(r *backend.Reply) backend.Call {
		since := r.Time / 1000
		for _, s := range sightings(r) {
			if s.text == text {
				since = min(since, s.since)
			}
		}
		return backend.Call{
			Op: backend.Lists, Key: w.Deployment.ListsKey, Value: strconv.FormatInt(since, 10) + " " + text, TTL: ListsKept,
			NotAfter: r.Time + listsWindow.Microseconds(),
		}
	})
	for i := range said {
		at, all := said[i].Time/1000, sightings(&said[i])
		since := own.voted(all, at)
		other, lacks := own.clash(all, since, at, 2*ListsEvery)
		if len(lacks) == 0 {
			continue
		}
		if mayWarn(&w.warned[0], clock.Quick(w.Clock).Mono) {
			nodes, instead := own.names(lacks), own.instead(&other.nodeList)
			w.Warn("lists", "redlock: another client votes on other servers, so both may hold one name",
				"node", strings.Join(nodes, ", "), "instead", strings.Join(instead, ", "), "do", oneList)
			w.Tell(nodes, instead)
		}
		return
	}
}

// oneList is what mends lists that differ.
const oneList = "give every client the same list of nodes, or another key prefix to those that are to be apart"

// mayDiffer says whether clients that vote on another server could be met on those of ours:
// not on a single one, nor in a Cluster, all of whose votes they share with us.
func (s *Set) mayDiffer() bool {
	return len(s.Voters) > 1 && (len(s.Owners) != 1 || slices.ContainsFunc(s.Voters, func(v *node.Voter) bool { return v.Buckets == nil }))
}

// met are the nodes of our list that answer now.
type met struct {
	nodeList
	places  []int // of each, among the voters
	conns   []backend.Conn
	replies []backend.Reply
	runIDs  []string // of the server that answered…
	led     []string // …and of that which the node's pipelines led to before
	refused error    // for want of a right
}

// meetNodes asks every node what it is, each on a connection of its own: on those of the pipelines
// renewals would have to wait. If that took too long to be of one moment, none has answered.
func (s *Set) meetNodes() *met {
	m := &met{nodeList: nodeList{N: len(s.Voters), Version: s.List}}
	began := clock.Read(s.Clock)
	led, conns, replies := make([]string, len(s.Voters)), make([]backend.Conn, len(s.Voters)), make([][2]backend.Reply, len(s.Voters))
	var wg sync.WaitGroup
	for i, v := range s.Voters {
		led[i] = v.LeadsTo()
		wg.Go(func() { conns[i] = s.meet(i, replies[i][:]) })
	}
	wg.Wait()
	late := clock.Read(s.Clock).Since(began.Instant) > listsWindow || s.Deployment.ForeignError() != nil // or the list is in force no more
	for i, conn := range conns {
		if conn == nil {
			continue
		}
		which, r := &replies[i][0], &replies[i][1]
		n, ok := s.listed(i, r)
		if err := r.Err; err != nil && diag.LacksRight(diag.Explain(err)) {
			m.refused = err
		}
		if !ok || late || which.Facts == nil || m.has(n) { // one that is listed twice is one server
			conn.Close()
			continue
		}
		m.Nodes, m.places = append(m.Nodes, n), append(m.places, i)
		m.conns, m.replies = append(m.conns, conn), append(m.replies, *r)
		m.runIDs, m.led = append(m.runIDs, which.Facts.RunID), append(m.led, led[i])
	}
	return m
}

// meet connects to a node anew and asks what it is; nil if it does not say.
func (s *Set) meet(i int, said []backend.Reply) backend.Conn {
	v := s.Voters[i].Of(s.Deployment.ListsKey)
	conn, err := v.Dialer.Dial(min(v.State.Timeout, listsWindow/2))
	if err != nil {
		return nil
	}
	if conn.Do([]backend.Call{{Op: backend.Identify}, {Op: backend.Lists, Key: s.Deployment.ListsKey}}, said) != nil {
		conn.Close()
		return nil
	}
	return conn
}

// ask asks each of them once more, and gives the answers of those that have one.
func (m *met) ask(callFor func(*backend.Reply) backend.Call) (said []backend.Reply) {
	all := make([]backend.Reply, len(m.conns))
	var wg sync.WaitGroup
	for i, conn := range m.conns {
		wg.Go(func() {
			if r := all[i : i+1]; conn.Do([]backend.Call{callFor(&m.replies[i])}, r) != nil {
				r[0] = backend.Reply{}
			}
		})
	}
	wg.Wait()
	return slices.DeleteFunc(all, func(r backend.Reply) bool { return r.Code != backend.OK })
}

func (m *met) close() {
	for _, conn := range m.conns {
		conn.Close()
	}
}

// listed is the server that answered for a node. False: none that could vote.
func (s *Set) listed(i int, r *backend.Reply) (listed, bool) {
	n := listed{Name: s.Names[i]}
	if r.Replid == "" || !r.Master {
		return n, false
	}
	if v, ok := s.Voters[i].Dialer.(*cluster.PlacedVote); ok {
		for _, id := range v.Owners.Masters() {
			n.IDs = append(n.IDs, fmt.Sprintf("%d.%.12s", v.Index, id))
		}
		return n, len(n.IDs) > 0
	}
	n.IDs = []string{shortID(r.Replid)}
	if r.Former != "" && s.Voters[i].State.Lag > 0 {
		n.IDs = append(n.IDs, shortID(r.Former))
	}
	return n, true
}

// shortID is enough of an id to tell some servers apart.
func shortID(id string) string { return id[:min(len(id), 16)] }
