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

// The times of the comparison. They pace it, are far above any round trip, and bound no request.
const (
	// ListsEvery is how often a client looks at the lists of the others.
	ListsEvery = 15 * time.Second
	// ListsKept is for how long a list that is not in use any more is remembered: that of
	// who locks once a minute is there when somebody else looks.
	ListsKept = 3 * time.Minute
	// listsWarn is how often a Locker warns while it goes on.
	listsWarnEvery = time.Minute
)

// Lists is when a client looks, and whom it tells.
type Lists struct {
	*Set
	Warn       func(subject, text string, args ...any)
	OnMismatch func(nodes, instead []string) // ours on which somebody does not vote, and on which that one does

	active atomic.Bool // leases were won or renewed since the last look

	mu      sync.Mutex
	running bool // its goroutine is there
	Stopped bool
	first   *firstComparison // nil before it begins
	Worker  sync.WaitGroup

	// Of the goroutine, of which there is one at a time.
	compared    bool
	lastWarning [2]time.Duration // of lists that differ, and of addresses; of our monotonic clock
}

// firstLook has a channel for each part of the first look, which is closed at its end.
type firstComparison struct{ lists, addresses chan struct{} }

// mayWarn says whether it is time to, and records that it is done.
func allowWarning(last *time.Duration, now time.Duration) bool {
	if *last != 0 && now-*last < listsWarnEvery {
		return false
	}
	*last = now
	return true
}

// RecordVote is called whenever a lease is won or renewed. It costs one look at a flag.
func (w *Lists) RecordVote() {
	if w.active.Load() {
		return
	}
	w.active.Store(true)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.running || w.Stopped {
		return
	}
	w.running = true
	if w.first == nil {
		w.first = &firstComparison{make(chan struct{}), make(chan struct{})}
	}
	w.Worker.Go(w.work)
}

// work looks every now and then, until nothing was won or renewed between two looks.
func (w *Lists) work() {
	for idle := false; !idle; {
		w.active.Store(false)
		next := ListsEvery
		if w.compare(); !w.compared {
			w.compared = true
			next /= 3 // it takes two looks to tell which of two lists was in use when
		}
		if !w.Pause(context.Background(), next) {
			return
		}
		w.mu.Lock()
		w.running = w.active.Load()
		idle = !w.running
		w.mu.Unlock()
	}
}

// look compares the lists and the addresses, side by side.
func (w *Lists) compare() {
	run := func(compare func(), first chan struct{}) {
		if compare(); !w.compared {
			close(first)
		}
	}
	var addresses sync.WaitGroup
	addresses.Go(func() { run(w.compareAddresses, w.first.addresses) })
	run(w.compareLists, w.first.lists)
	addresses.Wait()
}

// addressPatience is how long Close waits for the first comparison of addresses. That needs a new connection, and
// on a long link it is left to longer-lived processes and to Check.
const addressWait = 10 * time.Millisecond

// Finish lets the first look end, if it is out: a process that runs for a moment is to be
// seen, too. Later ones say nothing new.
func (w *Lists) Finish() {
	w.mu.Lock()
	w.Stopped = true
	first := w.first
	w.mu.Unlock()
	if first == nil {
		return
	}
	wait := func(done <-chan struct{}, until time.Time) {
		t := time.NewTimer(time.Until(until))
		defer t.Stop()
		select {
		case <-done:
		case <-t.C:
		}
	}
	now := time.Now()
	wait(first.lists, now.Add(w.Timeout+w.RoundTrip())) // it takes two round trips
	wait(first.addresses, now.Add(addressWait))
}

// compareLists says by which list we vote, and warns of who votes by another.
func (w *Lists) compareLists() {
	if !w.canListsDiffer() {
		return
	}
	own := w.identifyNodes(w.following)
	text := own.text()
	replies := w.askLive(own, func(r *backend.Reply) backend.Call {
		since := r.Time / 1000
		for _, s := range parseListUses(r) {
			if s.text == text {
				since = min(since, s.since)
			}
		}
		return backend.Call{
			Op: backend.Lists, Key: w.Deployment.ListsKey, Value: strconv.FormatInt(since, 10) + " " + text, TTL: ListsKept,
			NotAfter: r.Time + listsWindow.Microseconds(),
		}
	})
	for i := range replies {
		at, all := replies[i].Time/1000, parseListUses(&replies[i])
		since := own.inUseSince(all, at)
		other, lacks := own.findConflict(all, since, at, 2*ListsEvery)
		if len(lacks) == 0 {
			continue
		}
		if allowWarning(&w.lastWarning[0], clock.Quick(w.Clock).Mono) {
			nodes, instead := own.names(lacks), own.extraNames(&other.nodeList)
			w.Warn("lists", "redlock: another client votes on other servers, so both may hold the same lock",
				"node", strings.Join(nodes, ", "), "instead", strings.Join(instead, ", "), "do", oneListAdvice)
			w.OnMismatch(nodes, instead)
		}
		return
	}
}

// oneList is what mends lists that differ.
const oneListAdvice = "give every client the same list of nodes, or a different key prefix to clients that are meant to be independent"

// mayDiffer says whether clients that vote on another server could be met on those of ours:
// not on a single one, nor in a Cluster, all of whose votes they share with us.
func (s *Set) canListsDiffer() bool {
	return len(s.Voters) > 1 && (len(s.Owners) != 1 || slices.ContainsFunc(s.Voters, func(v *node.Voter) bool { return v.Config().Kind != node.Bucket }))
}

// met are the nodes of our list that answer now.
type liveList struct {
	nodeList
	voters  []int           // of each, among the voters
	replies []backend.Reply // by voter
	refused error           // for want of a right
}

// meetNodes asks every node what it is, and for its lists. If that took too long to be of one moment,
// none has answered.
func (s *Set) identifyNodes(ctx context.Context) *liveList {
	m := &liveList{nodeList: nodeList{N: len(s.Voters), Version: s.List}, replies: make([]backend.Reply, len(s.Voters))}
	began := clock.Read(s.Clock)
	answers, _ := s.Ask(ctx, nil, func(int) backend.Call { return backend.Call{Op: backend.Lists, Key: s.Deployment.ListsKey} })
	late := clock.Read(s.Clock).Since(began.Instant) > listsWindow || s.Deployment.ForeignError() != nil // or the list is in force no more
	for i := range answers {
		r := answers[i].Reply
		if r == nil {
			continue
		}
		if diag.LacksRight(answers[i].Err) {
			m.refused = r.Err
		}
		if n, ok := s.identifyNode(i, r); ok && !late && !m.has(n) { // one that is listed twice is one server
			m.Nodes, m.voters, m.replies[i] = append(m.Nodes, n), append(m.voters, i), *r
		}
	}
	return m
}

// askMet asks the nodes that were met once more, and returns the answers of those that have one.
func (s *Set) askLive(m *liveList, callFor func(*backend.Reply) backend.Call) (replies []backend.Reply) {
	if len(m.voters) == 0 {
		return nil
	}
	answers, _ := s.Ask(s.following, m.voters, func(i int) backend.Call { return callFor(&m.replies[i]) })
	for _, i := range m.voters {
		if answers[i].Code == backend.OK {
			replies = append(replies, *answers[i].Reply)
		}
	}
	return replies
}

// listed is the server that answered for a node. False: none that could vote.
func (s *Set) identifyNode(i int, r *backend.Reply) (listedNode, bool) {
	n := listedNode{Name: s.Names[i]}
	if r.Replid == "" || !r.Master {
		return n, false
	}
	if v, ok := s.Voters[i].Dialer().(*cluster.PlacedVote); ok {
		for _, id := range v.Owners.Masters() {
			n.IDs = append(n.IDs, fmt.Sprintf("%d.%.12s", v.Index, id))
		}
		return n, len(n.IDs) > 0
	}
	n.IDs = []string{shortID(r.Replid)}
	if r.Former != "" && s.Voters[i].Config().Lag > 0 {
		n.IDs = append(n.IDs, shortID(r.Former))
	}
	return n, true
}

// shortID is enough of an id to tell some servers apart.
func shortID(id string) string { return id[:min(len(id), 16)] }
