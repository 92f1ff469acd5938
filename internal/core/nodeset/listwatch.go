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

// This file publishes a Locker's list on its nodes, and warns about clients that use a different list (see lists.go).
// This happens in the background, and only while leases are acquired or renewed: a client that is idle or only reads
// cannot hold a lock at the same time as another.
//
// The same worker runs the comparison of addresses. That probes each plain node, and warns if several servers answer at
// its address, as behind a load balancer. Either mismatch lets two callers hold the same lock.

// The intervals of the comparison. They are far above any round trip, and none is the timeout of a request.
const (
	// ListsEvery is how often an active client compares its list with the others.
	ListsEvery = 15 * time.Second
	// ListsKept is how long the nodes keep a list that is no longer in use. It is long enough for other clients to see
	// the list of a client that locks once a minute.
	ListsKept = 3 * time.Minute
	// listsWarnEvery is the minimum interval between two warnings of the same kind.
	listsWarnEvery = time.Minute
)

// Lists runs the periodic comparison of lists and addresses, and reports mismatches.
type Lists struct {
	*Set
	Warn       func(subject, text string, args ...any)
	OnMismatch func(nodes, instead []string) // nodes are our affected nodes; the other client uses instead, if known

	active atomic.Bool // a lease was acquired or renewed since the last comparison began

	mu      sync.Mutex
	running bool             // the worker goroutine is running
	Stopped bool             // no new worker may start
	first   *firstComparison // nil until the first comparison starts
	Worker  sync.WaitGroup   // to be awaited after Finish, once the Set is closed

	// Owned by the worker goroutine, of which at most one runs at a time.
	compared           bool          // the first comparison has ended
	lastListWarning    time.Duration // monotonic time
	lastAddressWarning time.Duration // monotonic time
}

// firstComparison has a channel for each part of the first comparison, which is closed when that part ends.
type firstComparison struct{ lists, addresses chan struct{} }

// allowWarning reports whether a warning is due, and if so sets *last to now.
func allowWarning(last *time.Duration, now time.Duration) bool {
	if *last != 0 && now-*last < listsWarnEvery {
		return false
	}
	*last = now
	return true
}

// RecordVote is called whenever a lease is acquired or renewed, and starts the worker if necessary. It usually costs
// one atomic load.
func (w *Lists) RecordVote() {
	if w.active.Load() {
		return
	}
	w.active.Store(true)

	w.mu.Lock()
	defer w.mu.Unlock()
	if w.running || w.Stopped { //mutant:ListsUnsaid true
		return
	}

	// Without the worker this client's list would stay unpublished, and no other client could notice a mismatch.
	w.running = true
	if w.first == nil {
		w.first = &firstComparison{make(chan struct{}), make(chan struct{})}
	}
	w.Worker.Go(w.work)
}

// work compares periodically, until no lease was acquired or renewed for a whole interval.
func (w *Lists) work() {
	for idle := false; !idle; {
		w.active.Store(false)
		next := ListsEvery
		w.compare()

		// Only a second comparison shows whether two lists were in use at once, so it comes early.
		if !w.compared {
			w.compared = true
			next /= 3
		}
		if !w.Pause(context.Background(), next) {
			return
		}

		// RecordVote sets active before it takes the mutex. So either this worker sees the vote and goes on, or
		// RecordVote sees that it has stopped and starts another.
		w.mu.Lock()
		w.running = w.active.Load()
		idle = !w.running
		w.mu.Unlock()
	}

	w.closeSparesIfIdle() // the connections that the probes have left open
}

// compare runs compareLists and compareAddresses concurrently.
func (w *Lists) compare() {
	run := func(compare func(), first chan struct{}) {
		compare()
		if !w.compared {
			close(first)
		}
	}

	var addresses sync.WaitGroup
	addresses.Go(func() { run(w.compareAddresses, w.first.addresses) })
	run(w.compareLists, w.first.lists)
	addresses.Wait()
}

// addressWait is how long Finish waits for the first comparison of addresses. That comparison needs a new connection,
// so on a slow link it is left to longer-lived processes and to Check.
const addressWait = 10 * time.Millisecond

// Finish is called when the Locker closes. It prevents new workers, and waits briefly for the first comparison if it is
// running, so that even a short-lived process publishes its list. Later comparisons publish nothing new, so it does not
// wait for them.
func (w *Lists) Finish() {
	w.mu.Lock()
	w.Stopped = true
	first := w.first
	w.mu.Unlock()
	if first == nil {
		return
	}

	wait := func(done <-chan struct{}, until time.Time) {
		left := time.Until(until)
		if left <= 0 { // see clock.AfterFunc on timers that are already due
			return
		}
		t := time.NewTimer(left)
		defer t.Stop()
		select {
		case <-done:
		case <-t.C:
		}
	}

	now := time.Now()
	wait(first.lists, now.Add(w.Timeout+w.RoundTrip())) // compareLists takes two round trips
	wait(first.addresses, now.Add(addressWait))
}

// compareLists publishes our list, and warns if another client uses a different one.
func (w *Lists) compareLists() {
	if !w.CanListsDiffer() {
		return
	}

	own := w.identifyNodes(w.following)
	text := own.text()
	replies := w.askLive(own, func(r *backend.Reply) backend.Call {
		// The lists are members of a sorted set, and each begins with the time of its first use, in ms of the server's
		// clock. Keeping that time refreshes the member, and adds no second one.
		since := r.Time / 1000
		for _, s := range parseListUses(r) {
			if s.text == text {
				since = min(since, s.since)
			}
		}

		// A write that arrived late would claim that these servers were in use later than they were seen.
		return backend.Call{
			Op: backend.Lists, Key: w.Deployment.ListsKey, Value: strconv.FormatInt(since, 10) + " " + text, TTL: ListsKept,
			NotAfter: r.Time + listsWindow.Microseconds(),
		}
	})

	for i := range replies {
		at := replies[i].Time / 1000
		all := parseListUses(&replies[i])

		// Without these times, a list from before a restart or a change would pass for one that is in use.
		since := own.inUseSince(all, at)
		//mutant:ListsUndated clear(since)
		other, lacks := own.findConflict(all, since, at, 2*ListsEvery)
		if len(lacks) == 0 {
			continue
		}

		if allowWarning(&w.lastListWarning, clock.Quick(w.Clock).Mono) {
			nodes := own.names(lacks)
			instead := own.extraNames(&other.nodeList)
			w.Warn("lists", "redlock: another client votes on other servers, so both may hold the same lock",
				"node", strings.Join(nodes, ", "), "instead", strings.Join(instead, ", "), "do", OneListAdvice)
			w.OnMismatch(nodes, instead)
		}
		return
	}
}

// OneListAdvice is the fix for lists that differ.
const OneListAdvice = "give every client the same list of nodes, or a different key prefix to clients that are meant to be independent"

// CanListsDiffer reports whether a client could share some of our nodes but not all. That is impossible with a single
// node, or if all votes are in one Cluster.
func (s *Set) CanListsDiffer() bool {
	isOutsideCluster := func(v *node.Voter) bool { return v.Config().Kind != node.Bucket }
	allInOneCluster := len(s.Owners) == 1 && !slices.ContainsFunc(s.Voters, isOutsideCluster)
	return len(s.Voters) > 1 && !allInOneCluster
}

// liveList is the part of our list that currently answers.
type liveList struct {
	nodeList
	voters  []int           // index in Set.Voters of each element of Nodes
	replies []backend.Reply // indexed like Set.Voters
	refused error           // set if the user lacks the right to read the lists
}

// identifyNodes asks every node for its identity and its published lists. The result has no nodes if a seal is foreign,
// or if that takes longer than listsWindow, since the answers then do not describe a single moment.
func (s *Set) identifyNodes(ctx context.Context) *liveList {
	m := &liveList{nodeList: nodeList{N: len(s.Voters), Version: s.List}, replies: make([]backend.Reply, len(s.Voters))}
	began := clock.Read(s.Clock)
	answers, _ := s.Ask(ctx, nil, func(int) backend.Call { return backend.Call{Op: backend.Lists, Key: s.Deployment.ListsKey} })

	// A foreign seal means that our list is no longer in force, so there is nothing to compare.
	unusable := clock.Read(s.Clock).Since(began.Instant) > listsWindow || s.Deployment.ForeignError() != nil

	for i := range answers {
		r := answers[i].Reply
		if r == nil {
			continue
		}
		if diag.LacksRight(answers[i].Err) {
			m.refused = r.Err
		}
		if n, ok := s.identifyNode(i, r); ok && !unusable && !m.has(n) { // a server that is listed twice counts once
			m.Nodes = append(m.Nodes, n)
			m.voters = append(m.voters, i)
			m.replies[i] = *r
		}
	}
	return m
}

// askLive sends a call to each node of m, and returns the successful replies. callFor gets the node's previous reply.
func (s *Set) askLive(m *liveList, callFor func(*backend.Reply) backend.Call) (replies []backend.Reply) {
	if len(m.voters) == 0 {
		return nil // Ask would take nil for all nodes
	}

	answers, _ := s.Ask(s.following, m.voters, func(i int) backend.Call { return callFor(&m.replies[i]) })
	for _, i := range m.voters {
		if answers[i].Code == backend.OK {
			replies = append(replies, *answers[i].Reply)
		}
	}
	return replies
}

// identifyNode identifies the server that sent r for node i. It returns false if that server is not known to be a
// master, or has no ID.
func (s *Set) identifyNode(i int, r *backend.Reply) (listedNode, bool) {
	n := listedNode{Name: s.Names[i]}
	if r.Replid == "" || !r.Master {
		return n, false
	}

	// A Cluster's vote has no single server. Its IDs combine its index with each master, so two clients agree on the
	// vote as long as they know one master in common.
	if v, ok := s.Voters[i].Dialer().(*cluster.PlacedVote); ok {
		for _, id := range v.Owners.Masters() {
			n.IDs = append(n.IDs, fmt.Sprintf("%d.%.12s", v.Index, id))
		}
		return n, len(n.IDs) > 0
	}

	// Where failovers are expected (a Sentinel group or an endpoint, which have a Lag), the former replication ID links
	// a promoted replica to the lists that name its old master.
	n.IDs = []string{shortID(r.Replid)}
	if r.Former != "" && s.Voters[i].Config().Lag > 0 {
		n.IDs = append(n.IDs, shortID(r.Former))
	}
	return n, true
}

// shortID truncates id to a length that still distinguishes a few servers.
func shortID(id string) string { return id[:min(len(id), 16)] }
