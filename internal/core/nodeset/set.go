package nodeset

import (
	"cmp"
	"context"
	"errors"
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

// Site is where a node is reached.
type Site struct {
	Dialer backend.Dialer
	Where  string // the network and address, for finding one that is listed twice
}

// Settings are what all clients of a deployment share, and how long a node may take.
type Settings struct {
	Mode     string // of the seal
	Prefix   string
	Bucket   string // the client's default for WithBucket
	MaxTTL   time.Duration
	List     int // its version
	Timeout  time.Duration
	Clock    clock.Source
	Majority int         // how many nodes make one
	Holds    func() bool // reports whether the client holds leases
	Carrier  Carrier

	// Errors are users' to read, so the root package makes them.
	Failed     func(all *multierror.Error, node, op string, err error) *multierror.Error
	Missing    func(op string, n, granted, failed int, nodes *multierror.Error) error // where all are needed
	NoMajority func(name string, granted int, nodes *multierror.Error) error
}

// Set is all nodes of one client, to be asked at once.
type Set struct {
	Settings
	Names      []string // without secrets
	Where      []string
	Voters     []*node.Voter
	SealSites  []*node.Voter // where a seal stands: the voters, and of a Cluster's votes all buckets
	Deployment *node.Deployment

	Owners         []*cluster.Owners // one per Cluster
	Groups         []*sentinel.Watch // one per Sentinel group
	bucketsStarted atomic.Bool       // all buckets were asked for
	calls          sync.Pool         // of *node.CallSet
	Closed         chan struct{}

	following context.Context // of connections beside the voters' own; it ends with Unfollow
	unfollow  context.CancelFunc
}

// New puts the voters of some nodes together. It does no I/O. noted is told of nodes that
// go down and come back.
func New(nodes []Site, set Settings, onEvent func(*node.Voter, node.Event)) *Set {
	s := &Set{Settings: set, Closed: make(chan struct{}), Deployment: deploymentOf(nodes, &set)}
	s.following, s.unfollow = context.WithCancel(context.Background())
	for i, n := range nodes {
		c := node.Config{Index: i, SealIndex: len(s.SealSites), Name: n.Dialer.Node(), DB: n.Dialer.DB(), Deployment: s.Deployment, Timeout: set.Timeout}
		if lagging, ok := n.Dialer.(backend.Lagging); ok {
			c.Lag, c.ConfirmationTTL = lagging.Lag(), node.ConfirmationTTL
		}
		v, sealSites := s.newVoter(n.Dialer, c, node.Watcher{OnEvent: onEvent, OnObserved: s.notifyAll})
		s.Names, s.Where = append(s.Names, c.Name), append(s.Where, n.Where)
		s.Voters, s.SealSites = append(s.Voters, v), append(s.SealSites, sealSites...)
	}
	return s
}

// newVoter returns the voter of a node, and the places where its seals stand: itself, or a Cluster's buckets.
func (s *Set) newVoter(d backend.Dialer, c node.Config, w node.Watcher) (v *node.Voter, sealSites []*node.Voter) {
	switch d := d.(type) {
	case *cluster.Vote:
		w.OnNeedsSeal = s.startAllBuckets
		return s.ownersOf(d.Cluster).Join(d, c, w)
	case *sentinel.Group:
		watch := sentinel.NewWatch(d, c, s.Clock, w, s.Holds)
		s.Groups, v = append(s.Groups, watch), watch.Voter()
	default:
		v = node.NewVoter(c, d, s.Clock, w)
	}
	return v, []*node.Voter{v}
}

// deploymentOf is what the nodes have to agree on. Every bucket of a Cluster has a place in it.
func deploymentOf(nodes []Site, set *Settings) *node.Deployment {
	var names []string
	var groups []int
	clusters := make(map[*cluster.Cluster]int)
	for i, n := range nodes {
		v, ok := n.Dialer.(*cluster.Vote)
		if !ok {
			names, groups = append(names, n.Dialer.Node()), append(groups, i)
			continue
		}
		if _, ok := clusters[v.Cluster]; !ok {
			clusters[v.Cluster] = i
		}
		for _, name := range v.BucketNames() {
			names, groups = append(names, name), append(groups, clusters[v.Cluster])
		}
	}
	d := node.NewDeployment(names, set.Mode, set.Prefix, set.MaxTTL)
	d.N, d.List = len(nodes), set.List
	if len(clusters) > 0 {
		d.Groups = groups
	}
	return d
}

func (s *Set) ownersOf(c *cluster.Cluster) *cluster.Owners {
	for _, f := range s.Owners {
		if f.Cluster == c {
			return f
		}
	}
	f := cluster.NewOwners(c, s.Clock, s.Timeout)
	s.Owners = append(s.Owners, f)
	return f
}

// openAll asks every bucket for its seal: one of them wants to be sealed, and none is before all
// were asked (hazard H21). Where a master was replaced, it starts the quarantines of all its buckets.
func (s *Set) startAllBuckets() {
	if !s.Deployment.IsSealingEnabled() || s.bucketsStarted.Swap(true) {
		return
	}
	for _, f := range s.Owners {
		f.Start()
	}
}

// Following returns the context for dials beside the voters' own. It ends with Unfollow.
func (s *Set) Following() context.Context { return s.following }

// Unfollow ends what asks around for the nodes' masters, and all dials beside the voters' own.
func (s *Set) Unfollow() {
	s.unfollow()
	for _, f := range s.Owners {
		f.Unfollow()
	}
	for _, w := range s.Groups {
		w.Close()
	}
}

// close ends it.
func (s *Set) close() {
	close(s.Closed)
	s.Unfollow()
	s.Disconnect()
}

// Disconnect ends all connections. What is on its way to nodes that answer is still sent.
func (s *Set) Disconnect() {
	var wg sync.WaitGroup
	for _, v := range s.SealSites {
		wg.Go(v.Close)
	}
	wg.Wait()
	// The voters, which may begin something there, are over.
	for _, f := range s.Owners {
		f.Close()
	}
	for _, w := range s.Groups {
		w.Wait()
	}
}

// Serving is how many nodes have a connection.
func (s *Set) Serving() int {
	n := 0
	for _, v := range s.Voters {
		if v.Serves() {
			n++
		}
	}
	return n
}

// askedAll lets the nodes that wait for a seal have it.
func (s *Set) notifyAll() {
	for _, v := range s.SealSites {
		v.Notify()
	}
}

// IsClosed says whether Close was called.
func (s *Set) IsClosed() bool {
	select {
	case <-s.Closed:
		return true
	default:
		return false
	}
}

// Ask sends one call to every node, or to those given, and gathers the answers:
// one per node, with the zero answer for who is silent. It waits for all of
// them, at most for the time to connect and two node timeouts, or until ctx ends.
func (s *Set) Ask(ctx context.Context, nodes []int, callFor func(i int) backend.Call) ([]node.Answer, error) {
	return s.AskOf(ctx, s.Voters, nodes, callFor)
}

// AskOf asks the voters, or every place where a seal stands.
func (s *Set) AskOf(ctx context.Context, voters []*node.Voter, nodes []int, callFor func(i int) backend.Call) ([]node.Answer, error) {
	if nodes == nil {
		for i := range voters {
			nodes = append(nodes, i)
		}
	}
	g := newCollector(len(voters), len(nodes))
	if len(nodes) == 0 {
		close(g.done)
	}
	for _, i := range nodes {
		own := callFor(i)
		voters[i].Submit(&node.Call{Op: own.Op, Node: int32(i), Own: &own, Sink: g, Patient: own.Op != backend.Try}, clock.Quick(s.Clock), false)
	}
	return g.finish(nodes, s.await(ctx, g, voters, nodes))
}

// finish returns the answers that have come, and takes no more. ended is why the wait for them ended early, or nil;
// a node that had not had its time by then is not called silent.
func (g *collector) finish(nodes []int, ended error) ([]node.Answer, error) {
	err := ended
	g.mu.Lock()
	defer g.mu.Unlock()
	g.finished = true
	for _, i := range nodes {
		a := &g.answers[i]
		if a.Code == backend.None && a.Err == nil {
			a.Err = cmp.Or(ended, diag.ErrSilent)
		}
		if err == nil && errors.Is(a.Err, diag.ErrClosed) {
			err = diag.ErrClosed // the pipelines may say so before the select does
		}
	}
	return g.answers, err
}

// await waits until the nodes have answered or had their time: two node timeouts, and what they need on top while they
// connect or answer earlier calls.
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

// About is a call that is about a node's seal. The term is added where there is one.
func (s *Set) About(op backend.Op) backend.Call {
	return backend.Call{Op: op, SealKey: s.Deployment.SealKey, QuarantineKey: s.Deployment.QuarantineKey}
}

// gather is the sink of AskOf.
type collector struct {
	mu       sync.Mutex
	answers  []node.Answer
	replies  []backend.Reply
	pending  int
	finished bool
	done     chan struct{}

	enough    func([]node.Answer) bool // of AskUntil; nil for none, and once it has held
	satisfied chan struct{}            // closed then
}

// newGather returns the sink for n nodes, of which so many are asked.
func newCollector(n, asked int) *collector {
	return &collector{answers: make([]node.Answer, n), replies: make([]backend.Reply, n), done: make(chan struct{}), pending: asked}
}

// awaits reports whether the answer of node i is missing.
func (g *collector) isPending(i int) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.answers[i].Reply == nil
}

func (g *collector) Answered(c *node.Call, a *node.Answer) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.finished {
		return
	}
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
	if g.pending--; g.pending == 0 {
		close(g.done)
	}
}

// CallSet gives the calls of a round. Each is to be submitted, or taken off by Done.
func (s *Set) CallSet() *node.CallSet {
	c, ok := s.calls.Get().(*node.CallSet)
	if !ok {
		c = &node.CallSet{Home: &s.calls, Of: make([]node.Call, len(s.Voters))}
	}
	c.Open.Store(int32(len(c.Of))) // #nosec G115 -- a handful
	return c
}

// Pause waits, and says whether there is a reason to go on.
func (s *Set) Pause(ctx context.Context, d time.Duration) bool {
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

// Sleep waits before another try. The error says what ended that, and has the verdict on the last one.
func (s *Set) Sleep(ctx context.Context, d time.Duration, verdict error) error {
	switch {
	case s.Pause(ctx, d):
		return nil
	case ctx.Err() != nil:
		return &diag.Ended{Ctx: ctx.Err(), Cause: context.Cause(ctx), Verdict: verdict}
	}
	return diag.ErrClosed
}

// RoutingKey is what decides in which bucket of a Cluster a name's keys lie.
func (s *Set) RoutingKey(name, bucket string) string { return cmp.Or(bucket, s.Prefix+name) }

// VoterFor is the voter that a name stands with: of a Cluster's vote, the bucket's.
func (s *Set) VoterFor(i int, name, bucket string) *node.Voter {
	if s.Voters[i].Config().Kind != node.Bucket {
		return s.Voters[i]
	}
	return s.Voters[i].ForKey(s.RoutingKey(name, bucket))
}

// RoundTrip returns the measured round trip to the farthest node, and 0 before the first answer.
func (s *Set) RoundTrip() (d time.Duration) {
	for _, v := range s.Voters {
		d = max(d, v.RoundTrip())
	}
	return d
}
