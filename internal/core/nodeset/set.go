package nodeset

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/sentinel"
)

// This file declares and closes a Set, and has the request on which the other files rest: send a call to several nodes,
// and collect their answers (AskOf).

// Site describes how to reach one node of a list.
type Site struct {
	Dialer backend.Dialer
	Where  string // network and address; used to detect duplicates, and to name the node in change records
}

// Settings configure a [Set]. All clients of a deployment must agree on Mode, Prefix, MaxTTL and List.
type Settings struct {
	Mode     string // the seal's mode, such as seal.Strict
	Prefix   string
	Bucket   string // the client's default for WithBucket
	MaxTTL   time.Duration
	List     int           // the list version
	ListSize int           // how many nodes the list has, if the Set has only some of them; else 0
	Timeout  time.Duration // the node timeout
	Clock    clock.Source
	Reader   diag.Reader // selects the wording of advice
	Majority int         // the size of a quorum
	Holds    func() bool // reports whether the client holds leases

	// These functions build the errors that users inspect, whose types belong to the root package.
	Failed     func(all *multierror.Error, node, op string, err error) *multierror.Error
	Missing    func(op string, n, granted, failed int, nodes *multierror.Error) error // for operations that need every node
	NoMajority func(name string, granted int, nodes *multierror.Error) error
}

// A Set holds all nodes of one client, and sends requests to them together.
type Set struct {
	Settings
	Names      []string // node names for messages, without secrets
	Where      []string // each node's Site.Where
	Voters     []*node.Voter
	SealSites  []*node.Voter // everything that has a seal: the voters, with each Cluster vote replaced by its buckets
	Deployment *node.Deployment

	Owners       []*cluster.Owners   // one per Cluster
	Groups       []*sentinel.Watch   // one per Sentinel group
	addresses    []*sentinel.Address // indexed like Voters; nil for other kinds of node
	allStarted   atomic.Bool         // StartAll has run
	calls        sync.Pool           // of *node.CallSet
	Closed       chan struct{}
	OnFailedRead func() // called when RequireInForce fails; may be nil

	following context.Context // see Following
	unfollow  context.CancelFunc
}

// StartAll connects every bucket and wakes every pipeline, so that all seals are read. It is called when any node needs
// a seal, since none is sealed before all have been asked (hazard H21). If a master was replaced, this starts the
// quarantines of all its buckets.
func (s *Set) StartAll() {
	if !s.Deployment.IsSealingEnabled() {
		return
	}
	if wasStarted := s.allStarted.Swap(true); wasStarted {
		return
	}

	for _, owners := range s.Owners {
		owners.Start()
	}
	s.NotifyAll() // the need may have been found before sealing was enabled
}

// Following returns the context for connections other than the voters' own. [Set.Unfollow] cancels it.
func (s *Set) Following() context.Context { return s.following }

// Unfollow stops looking up the nodes' masters, and cancels all dials other than the voters' own.
func (s *Set) Unfollow() {
	s.unfollow()
	for _, owners := range s.Owners {
		owners.Unfollow()
	}
	for _, w := range s.Groups {
		w.Close()
	}
}

// Close marks the Set as closed, and ends its look-ups and connections. It is for a temporary Set. A Locker takes the
// three steps itself, since it has work to finish between them.
func (s *Set) Close() {
	close(s.Closed)
	s.Unfollow()
	s.Disconnect()
}

// Disconnect closes all connections. Calls that are queued for responsive nodes are still sent.
func (s *Set) Disconnect() {
	var wg sync.WaitGroup
	for _, v := range s.SealSites {
		wg.Go(v.Close)
	}
	wg.Wait()

	// The voters have stopped, so they can start no more work in Owners or Groups.
	for _, owners := range s.Owners {
		owners.Close()
	}
	for _, w := range s.Groups {
		w.Wait()
	}
	for _, a := range s.addresses {
		if a != nil {
			a.Close()
		}
	}
}

// Serving returns the number of nodes that have an open connection and no current failure.
func (s *Set) Serving() int {
	n := 0
	for _, v := range s.Voters {
		if v.Serves() {
			n++
		}
	}
	return n
}

// NotifyAll wakes all pipelines, so that those waiting to write a seal can proceed.
func (s *Set) NotifyAll() {
	for _, v := range s.SealSites {
		v.Notify()
	}
}

// IsClosed reports whether s.Closed is closed.
func (s *Set) IsClosed() bool {
	select {
	case <-s.Closed:
		return true
	default:
		return false
	}
}

// Ask sends callFor(i) to each node i in nodes, or to all nodes if nodes is nil. The result is indexed like s.Voters. A
// node that did not answer in time has the code backend.None and an error. Ask waits for all answers, but at most for
// two node timeouts plus the time to connect and to answer earlier calls. It returns an error only if ctx ends or the
// Set is closed, and then also the answers so far.
func (s *Set) Ask(ctx context.Context, nodes []int, callFor func(i int) backend.Call) ([]node.Answer, error) {
	return s.AskOf(ctx, s.Voters, nodes, callFor)
}

// AskOf is like [Set.Ask], but sends to the given voters, such as s.SealSites. nodes are indexes into voters.
func (s *Set) AskOf(ctx context.Context, voters []*node.Voter, nodes []int, callFor func(i int) backend.Call) ([]node.Answer, error) {
	if nodes == nil {
		for i := range voters {
			nodes = append(nodes, i)
		}
	}

	g := newCollector(len(voters), len(nodes))
	if len(nodes) == 0 {
		close(g.done) // no answer will close it
	}

	// A node that is down is dialed despite its backoff, and the call waits for that. Only a Try, the test write of
	// Health and Check, fails at once during the backoff, as an acquire does while the other nodes are a quorum.
	for _, i := range nodes {
		own := callFor(i)
		voters[i].Submit(&node.Call{Op: own.Op, Node: int32(i), Own: &own, Sink: g, Patient: own.Op != backend.Try}, clock.Quick(s.Clock), false)
	}
	return g.finish(voters, nodes, s.await(ctx, g, voters, nodes))
}

// stop makes g ignore later answers, so that g.answers can be used without the mutex.
func (g *collector) stop() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.finished = true
}

// finish returns the answers so far, and makes g ignore later ones. ended is the reason if the wait ended early. Nodes
// that have not answered then get that error instead of ErrSilent, since they did not have their full time.
func (g *collector) finish(voters []*node.Voter, nodes []int, ended error) ([]node.Answer, error) {
	err := ended
	g.stop()

	for _, i := range nodes {
		a := &g.answers[i]
		if a.Code == backend.None && a.Err == nil {
			a.Err = cmp.Or(ended, voters[i].WhySilent())
		}
		if err == nil && errors.Is(a.Err, diag.ErrClosed) {
			err = diag.ErrClosed // the pipelines may notice Close before await does
		}
	}
	return g.answers, err
}

// await waits until g has all answers or enough of them, or the nodes time out. They get two node timeouts, and more
// while they are connecting or answering earlier calls.
func (s *Set) await(ctx context.Context, g *collector, voters []*node.Voter, nodes []int) error {
	t := time.NewTimer(2 * s.Timeout)
	defer t.Stop()

	for {
		select {
		case <-g.done:
			return nil
		case <-g.satisfied:
			return nil
		case <-t.C:
			// A node that hangs gets no more time, so it cannot prolong the wait.
			var more time.Duration
			for _, i := range nodes {
				if g.isPending(i) {
					more = max(more, voters[i].Patience())
				}
			}
			if more == 0 {
				return nil
			}
			t.Reset(more)
		case <-ctx.Done():
			return &diag.Ended{Ctx: ctx.Err(), Cause: context.Cause(ctx)}
		case <-s.Closed:
			return diag.ErrClosed
		}
	}
}

// About returns a call with the given op and the keys of the seal and the quarantine. If the node has a term, the epoch
// in which a server that can fail over was sealed, the pipeline adds that.
func (s *Set) About(op backend.Op) backend.Call {
	return backend.Call{Op: op, SealKeys: backend.SealKeys{SealKey: s.Deployment.SealKey, QuarantineKey: s.Deployment.QuarantineKey}}
}

// collector receives the answers for AskOf and AskUntil.
type collector struct {
	mu       sync.Mutex
	answers  []node.Answer
	replies  []backend.Reply
	pending  int
	finished bool
	done     chan struct{}

	enough    func([]node.Answer) bool // AskUntil's condition; nil if there is none, or once it is met
	satisfied chan struct{}            // closed when enough returns true
}

// newCollector returns a collector for n nodes that expects asked answers.
func newCollector(n, asked int) *collector {
	return &collector{answers: make([]node.Answer, n), replies: make([]backend.Reply, n), done: make(chan struct{}), pending: asked}
}

// isPending reports whether node i has not answered yet.
func (g *collector) isPending(i int) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.answers[i].Reply == nil
}

// Answered stores a node's answer. Several voters may call it at once.
func (g *collector) Answered(c *node.Call, a *node.Answer) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.finished {
		return // the caller is using g.answers without the mutex
	}

	// The reply belongs to the pipeline, so it is copied. Reply is set even for a failure, since isPending tests it.
	i := c.Node
	g.answers[i] = *a
	if a.Reply != nil {
		g.replies[i] = *a.Reply
	}
	g.answers[i].Reply = &g.replies[i]

	if g.enough != nil && g.enough(g.answers) {
		g.enough = nil
		close(g.satisfied)
	}
	g.pending--
	if g.pending == 0 {
		close(g.done)
	}
}

// CallSet returns pooled calls for one round, one per node. The caller must submit each call, or account for it with
// Done.
func (s *Set) CallSet() *node.CallSet {
	c, ok := s.calls.Get().(*node.CallSet)
	if !ok {
		c = &node.CallSet{Home: &s.calls, Of: make([]node.Call, len(s.Voters))}
	}
	c.Open.Store(int32(len(c.Of))) // #nosec G115 -- a handful
	return c
}

// Pause waits for d. It returns false if ctx ends or the Set is closed first.
func (s *Set) Pause(ctx context.Context, d time.Duration) bool {
	// A timer that is already due would compete with ctx and Close in the select below. See also clock.AfterFunc.
	if d <= 0 {
		return ctx.Err() == nil && !s.IsClosed()
	}

	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
	case <-s.Closed:
	}
	return false
}

// Sleep is like [Set.Pause], but returns an error if it is interrupted. If ctx ended, the error includes verdict, the
// result of the caller's last attempt.
func (s *Set) Sleep(ctx context.Context, d time.Duration, verdict error) error {
	switch {
	case s.Pause(ctx, d):
		return nil
	case ctx.Err() != nil:
		return &diag.Ended{Ctx: ctx.Err(), Cause: context.Cause(ctx), Verdict: verdict}
	}
	return diag.ErrClosed
}

// RoutingKey returns the string that determines in which bucket of a Cluster the keys of a lock are stored. bucket is
// the text given to WithBucket, or "" if there is none.
func (s *Set) RoutingKey(name, bucket string) string { return cmp.Or(bucket, s.Prefix+name) }

// Places returns the values of bucket under which a call finds the keys and records of a lock: "" for the lock's own
// bucket, and then the text given to WithBucket, if that leads elsewhere. Clients of 0.8 with that option use only the
// second, and all callers without it only the first.
func (s *Set) Places(name, bucket string) []string {
	if bucket == "" || len(s.SameSites(s.Prefix+name, bucket)) == len(s.Voters) {
		return []string{""}
	}
	return []string{"", bucket}
}

// SameSites returns the nodes on which two routing keys lead to the same voter. Only a Cluster has several.
func (s *Set) SameSites(a, b string) (nodes []int) {
	for i, v := range s.Voters {
		if v.ForKey(a) == v.ForKey(b) {
			nodes = append(nodes, i)
		}
	}
	return nodes
}

// VoterFor returns the voter of node i that handles the named lock. For a Cluster's vote that is the voter of the
// lock's bucket.
func (s *Set) VoterFor(i int, name, bucket string) *node.Voter {
	return s.Voters[i].ForKey(s.RoutingKey(name, bucket))
}

// QuorumRoundTrip returns the measured time in which a quorum of nodes answers, or 0 if too few have answered yet.
// It scales the time for which a Locker may pass a lock among its own waiters.
func (s *Set) QuorumRoundTrip() time.Duration {
	trips := make([]time.Duration, 0, len(s.Voters))
	for _, v := range s.Voters {
		if trip := v.RoundTrip(); trip > 0 {
			trips = append(trips, trip)
		}
	}
	if len(trips) < s.Majority {
		return 0
	}

	slices.Sort(trips)
	return trips[s.Majority-1]
}

// RoundTrip returns the measured round trip to the farthest node, or 0 before the first answer. It leaves out nodes
// that are slower than the node timeout, since no caller waits for them.
func (s *Set) RoundTrip() (d time.Duration) {
	for _, v := range s.Voters {
		if trip := v.RoundTrip(); trip <= s.Timeout {
			d = max(d, trip)
		}
	}
	return d
}
