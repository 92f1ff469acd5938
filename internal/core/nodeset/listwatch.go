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
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file publishes a Locker's list on its nodes, and looks for clients that use a different list (see lists.go).
// This happens in the background, and only while leases are acquired or renewed: a client that is idle or only reads
// cannot hold a lock at the same time as another.
//
// The same worker probes the configured addresses (addresses.go). It does so also while calls fail or wait, since the
// reason may be that the client is still connected to a server from which an address has moved away.

// The intervals of the comparison. They are far above any round trip, and none is the timeout of a request.
const (
	// ListsEvery is how often an active client compares its list with the others.
	ListsEvery = 15 * time.Second
	// listsSoon is the time until the second comparison, and until the first probe of a client that gets no lease.
	listsSoon = ListsEvery / 3
	// ListsKept is how long the nodes keep a list that is no longer in use. It is long enough for other clients to see
	// the list of a client that locks once a minute.
	ListsKept = 3 * time.Minute
	// conflictFor is for how long another list counts as being in use. It spans one comparison that is missed.
	conflictFor = 2 * ListsEvery
	// listsWarnEvery is the minimum interval between two warnings of the same kind.
	listsWarnEvery = time.Minute
)

// Lists runs the periodic comparison of lists and addresses, and reports mismatches.
type Lists struct {
	*Set
	Warn       func(subject, text string, args ...any)
	OnMismatch func(nodes, instead []string) // nodes are our affected nodes; the other client uses instead, if known
	HasCallers func() bool                   // reports whether a call to acquire is in progress

	active atomic.Bool // a lease was acquired or renewed since the last comparison began
	used   atomic.Bool // RecordUse was called since then

	mu      sync.Mutex
	running bool               // the worker goroutine is running
	Stopped bool               // no new worker may start
	wake    context.CancelFunc // ends the pause of a worker that has only probed; may be nil
	first   *firstComparison   // nil until the first comparison starts
	Worker  sync.WaitGroup     // to be awaited after Finish, once the Set is closed

	// Owned by the worker goroutine, of which at most one runs at a time.
	compared           bool          // the first comparison has ended
	hasConflict        bool          // the last one has found another list
	lastListWarning    time.Duration // monotonic time
	lastAddressWarning time.Duration // monotonic time

	lastStrangerWarning time.Duration // monotonic time; guarded by mu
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

	w.mu.Lock()
	defer w.mu.Unlock()
	if w.Stopped { //mutant:ListsUnsaid true
		return
	}

	// Without a comparison this client's list would stay unpublished, and no other client could notice a mismatch.
	w.active.Store(true)
	if w.first == nil {
		w.first = &firstComparison{make(chan struct{}), make(chan struct{})}
	}
	if w.wake != nil {
		w.wake()
	}
	w.startWorker()
}

// RecordUse is called for a call that has failed, or may yet fail. It makes the worker probe the addresses even if no
// lease follows, and usually costs one atomic load.
func (w *Lists) RecordUse() {
	if w.used.Load() { //mutant:FailsUnprobed true
		return
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.used.Store(true)
	w.startWorker()
}

// startWorker starts work, unless it is running or the Locker is closing. w.mu must be held.
func (w *Lists) startWorker() {
	if !w.running && !w.Stopped {
		w.running = true
		w.Worker.Go(w.work)
	}
}

// work compares periodically, until the Locker was not used for a whole interval.
func (w *Lists) work() {
	ctx, stop := context.WithCancel(w.following)
	defer stop()
	w.Worker.Go(func() { w.countLockers(ctx) })

	for !w.IsClosed() {
		switch hasVoted, isUsed := w.beginInterval(); {
		case hasVoted:
			w.compareAndPause()
		case isUsed:
			w.probeAndPause()
		default:
			w.closeSparesIfIdle() // the connections that the probes have left open
			return
		}
	}
}

// beginInterval returns and clears what has happened since its last call. If that is nothing, it marks the worker as
// stopped, so that the next call starts another.
func (w *Lists) beginInterval() (hasVoted, isUsed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()

	hasVoted = w.active.Swap(false)
	isUsed = w.used.Swap(false) || w.HasCallers()
	w.running = hasVoted || isUsed
	return hasVoted, isUsed
}

// pauseUntilVote waits for d, or until a lease is acquired, whose list must be published at once.
func (w *Lists) pauseUntilVote(d time.Duration) {
	ctx, wake := context.WithCancel(context.Background())
	defer wake()

	w.mu.Lock()
	w.wake = wake
	w.mu.Unlock()

	if !w.active.Load() {
		w.Pause(ctx, d)
	}
}

// probeAndPause is one interval of a client that has got no lease. A lease ends it early.
func (w *Lists) probeAndPause() {
	// A call that has just begun will probably get a lease, whose comparison probes anyway. And a process that fails once
	// and exits needs no probe.
	w.pauseUntilVote(listsSoon)
	if w.active.Load() || w.IsClosed() {
		return
	}

	w.compareAddresses()
	w.compareDeployments()
	if w.hasConflict { // which may be why it gets none, and which the other client has to go on seeing
		w.compareLists()
	}
	w.pauseUntilVote(ListsEvery - listsSoon)
}

// compareAndPause is one interval of a client that gets leases.
func (w *Lists) compareAndPause() {
	w.compare()

	// Only a second comparison shows whether two lists were in use at once, so it comes early.
	next := ListsEvery
	if !w.compared {
		w.compared = true
		next = listsSoon
	}
	w.Pause(context.Background(), next)
}

// compare runs compareLists and the probes concurrently.
func (w *Lists) compare() {
	run := func(compare func(), first chan struct{}) {
		compare()
		if !w.compared {
			close(first)
		}
	}

	var addresses sync.WaitGroup
	addresses.Go(func() { run(w.compareAddresses, w.first.addresses) })

	// At the first lease the client has usually just found its deployment, so a short job is spared these connections.
	if w.compared {
		addresses.Go(w.compareDeployments)
	}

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

// compareLists publishes our list, and takes the votes of the servers that another client's list lacks. Any quorum of the
// rest shares a server with each quorum of that list.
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

	w.hasConflict = false
	for i := range replies {
		at := replies[i].Time / 1000
		all := parseListUses(&replies[i])

		// Without these times, a list from before a restart or a change would pass for one that is in use.
		since := own.inUseSince(all, at)
		//mutant:ListsUndated clear(since)
		other, lacks := own.findConflict(all, since, at, conflictFor)
		if len(lacks) == 0 {
			continue
		}

		// If the shared servers are no quorum, one stale host would stop all others. So only the list that came later stops.
		withheld := lacks
		if 2*(own.N-len(lacks)) <= own.N { //mutant:BothListsStop false
			_, withheld = own.findConflict(own.notAfter(all), since, at, conflictFor)
		}

		// The conflict is forgotten a while after the other list's last use, unless a comparison finds it again.
		w.hasConflict = true
		for _, k := range withheld {
			//mutant:OtherListCounts continue
			w.Voters[own.voters[k]].Withhold(errNotInOtherList, conflictFor)
		}

		if allowWarning(&w.lastListWarning, clock.Quick(w.Clock).Mono) {
			nodes := own.names(lacks)
			instead := own.extraNames(&other.nodeList)
			w.Warn("lists", "redlock: another client votes on other servers, so the two may hold one lock",
				"node", strings.Join(nodes, ", "), "instead", strings.Join(instead, ", "), "do", OneListAdvice)
			w.OnMismatch(nodes, instead)
		}
	}
}

var errNotInOtherList = diag.Doubt("another client votes on other servers, and its list lacks this one", OneListAdvice)

// OneListAdvice is the fix for lists that differ.
const OneListAdvice = "give every client the same list of nodes, or a different key prefix to clients that are meant to be independent"

// CanListsDiffer reports whether a client could share some of our nodes but not all. That is impossible with a single
// node, or if all votes are in one Cluster.
func (s *Set) CanListsDiffer() bool {
	isOutsideCluster := func(v *node.Voter) bool { return v.Config().Kind != trust.Bucket }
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
	unusable := clock.Read(s.Clock).LongestSince(began.Instant) > listsWindow || s.Deployment.ForeignError() != nil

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

	// Where failovers are expected, the former replication ID links a promoted replica to the lists that name its old master.
	// Elsewhere it would also link a copy to its original, which may run on in another client's list.
	n.IDs = []string{shortID(r.Replid)}
	if r.Former != "" && s.Voters[i].Config().Lag > 0 {
		n.IDs = append(n.IDs, shortID(r.Former))
	}
	return n, true
}

// shortID truncates id to a length that still distinguishes a few servers.
func shortID(id string) string { return id[:min(len(id), 16)] }
