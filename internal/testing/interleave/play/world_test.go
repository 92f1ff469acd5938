//go:build instrumented

package play

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/interleave"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// world is one run.
type world struct {
	s         *interleave.Schedule
	rand      *rand.Rand
	nodes     []*memnode.Node
	processes []*process
	held      []*grant
	all       interleave.WaitGroup // what has to be over before the run is
	calls     map[int]string       // those that are out
	called    int
	grants    int
	tickets   map[string][]string // that were given, by name…
	redeemed  map[string]bool     // …and those that gave a lease
	calm      bool
	is        setting // of the deployment, since it was changed…
	changed   time.Time
	seal      []string // …as the nodes have it
	broken    string   // the first violation
	storm     *storm   // nil unless the run is one
}

// grant is a lease whose holder works.
type grant struct {
	p        *process
	name     string // of all its locks
	reads    bool
	lease    *redlock.Lease
	ctx      context.Context
	since    time.Time
	released bool // the holder has given it up
}

// until returns the lease's Until by the bubble's clock.
func (g *grant) until() time.Time { return g.p.clock.trueTime(g.lease.Until()) }

// stands says whether its holder may rely on it.
func (g *grant) stands() bool {
	if s := g.p.w.storm; s != nil {
		return s.isPromised(g)
	}
	finishes := *orderly && errors.Is(context.Cause(g.ctx), redlock.ErrShutdown) && g.lease.Err() == nil
	if !finishes && over(g.ctx) {
		return false
	}
	return time.Now().Before(g.until())
}

// excludes reports whether the two leases have a lock in common, which not both only read.
func (g *grant) excludes(o *grant) bool {
	shares := func(name string) bool { return slices.Contains(o.lease.Names(), name) }
	if g.reads && o.reads {
		return false
	}
	return slices.ContainsFunc(g.lease.Names(), shares)
}

func newWorld(seed uint64) *world {
	r := rand.New(rand.NewPCG(seed, 3))
	odds := interleave.Odds{Stall: []int{0, 30, 100, 1000}[r.IntN(4)], Freeze: []int{0, 0, 3000}[r.IntN(3)], Longest: 2 * ttl}
	w := &world{s: interleave.New(seed, odds), rand: r, calls: make(map[int]string), tickets: make(map[string][]string), redeemed: make(map[string]bool)}
	return w
}

// serve makes the nodes.
func (w *world) serve(n int) {
	for i := range n {
		w.nodes = append(w.nodes, memnode.New(fmt.Sprint("node", i), nil))
	}
}

// snapshots returns a copy of each node's data.
func (w *world) snapshots() (saved []memnode.Snapshot) {
	for _, n := range w.nodes {
		saved = append(saved, n.Snapshot())
	}
	return saved
}

// setting is what the clients of a deployment have alike.
type setting struct {
	nodes int // the first ones
	ttl   time.Duration
	list  int // its version
}

// usual is what they have unless it is changed.
func (w *world) usual() setting { return setting{nodes: len(w.nodes), ttl: ttl} }

// begin makes a Locker.
func (w *world) begin(set setting) *process {
	p := &process{w: w, id: len(w.processes), set: set, began: time.Now(), cut: make([]bool, set.nodes)}
	p.clock.origin = p.began
	nodeTimeout := timeout
	if w.storm != nil {
		nodeTimeout, p.clock.skew = stormTimeout, w.storm.drawSkew()
	}

	opts := []redlock.Option{
		redlock.WithClock(p.clock), redlock.WithTTL(set.ttl), redlock.WithMaxTTL(set.ttl),
		redlock.WithNodeTimeout(nodeTimeout), redlock.WithLogger(slog.New(slog.DiscardHandler)),
	}
	if w.storm != nil && w.storm.faults.cache {
		opts = append(opts, redlock.WithCacheMode())
	}
	if w.storm != nil && w.storm.isOnCluster() && p.id == 1 {
		opts = append(opts, redlock.WithBucket(stormBucket))
	}
	if set.list > 0 {
		opts = append(opts, redlock.WithListVersion(set.list))
	}

	l, err := redlock.New(p.list(set.nodes), opts...)
	if err != nil {
		panic(err)
	}
	locktest.SetRules(l, processRules{locktest.RulesOf(l), p})

	p.l = l
	w.processes = append(w.processes, p)
	return p
}

// list is the first nodes, as this process reaches them.
func (p *process) list(n int) (nodes []redlock.Node) {
	if s := p.w.storm; s != nil && s.group != nil {
		return s.group.addView(p)
	}
	for i := range n {
		cut := new(bool)
		if i < len(p.cut) {
			cut = &p.cut[i]
		}
		direct := dialer{p.w.nodes[i], cut}
		if p.w.storm == nil {
			nodes = append(nodes, redlock.NodeOver(direct))
		} else {
			nodes = append(nodes, redlock.NodeOver(route{direct, p.w.storm}))
		}
	}
	return nodes
}

// upTo draws a time, above zero.
func (w *world) upTo(most time.Duration) time.Duration {
	return time.Duration(w.rand.Int64N(int64(most))) + 1
}

// violated records the first violation.
func (w *world) violated(format string, args ...any) {
	if w.broken == "" {
		w.broken = fmt.Sprintf(format, args...)
		w.s.Abandon()
	}
}

// calling notes a call that is out, until the function that it returns is called.
func (w *world) calling(format string, args ...any) (end func()) {
	w.called++
	id := w.called
	w.calls[id] = fmt.Sprintf(format, args...)
	return func() { delete(w.calls, id) }
}

// faults befall one node after another.
func (w *world) faults() {
	for !w.calm {
		n := w.nodes[w.rand.IntN(len(w.nodes))]
		interleave.Sleep(w.upTo(4 * ttl))
		if w.calm {
			return
		}

		last := w.upTo(2 * ttl)
		switch w.rand.IntN(5) {
		case 0:
			n.Hang()
			interleave.Sleep(last)
			n.Resume()
		case 1:
			n.Delay(w.upTo(2 * timeout))
			interleave.Sleep(last)
			n.Delay(0)
		case 2:
			n.Reset()
		case 3:
			n.Kill()
			interleave.Sleep(last)
			n.Start()
		}
	}
}

// regainVotes insists that p, the last process, gets every node to vote, and closes it.
func (w *world) regainVotes(p *process) {
	defer w.calling("the last calls of %d", p.id)()
	if err := locktest.RegainVotes(context.Background(), p.l, interleave.Sleep); err != nil {
		w.violated("%v", err)
	}
	_ = p.l.Close()
}

// hang stops all nodes for a few of their clients' timeouts.
func (w *world) hang() {
	for _, n := range w.nodes {
		n.Hang()
		w.all.Go(func() {
			interleave.Sleep(w.upTo(5 * timeout))
			n.Resume()
		})
	}
	interleave.Sleep(w.upTo(3 * timeout))
}

// granted looks at a new lease: nobody else may rely on one of the name.
func (w *world) granted(p *process, lease *redlock.Lease, reads bool) *grant {
	name := strings.Join(lease.Names(), ", ")
	if !w.changed.IsZero() && p.set != w.is && p.began.After(w.changed) {
		w.violated("process %d has %s by a setting that is not in force", p.id, name)
	}

	g := &grant{p: p, name: name, reads: reads, lease: lease, ctx: lease.Context(), since: time.Now()}
	for _, o := range slices.Clone(w.held) { // others may run at every look, and give up
		// In this order: the new one stood before, too, if it still does.
		if g.excludes(o) && o.stands() && g.stands() {
			w.violated("process %d has %s, while process %d relies on it", p.id, name, o.p.id)
		}
	}
	if w.storm != nil {
		w.storm.checkWasBacked(g)
	}

	w.grants++
	w.held = append(w.held, g)
	go func() {
		interleave.Stop()
		w.watch(g)
	}()
	return g
}

func (w *world) gaveUp(g *grant) {
	g.released = true
	w.held = slices.DeleteFunc(w.held, func(o *grant) bool { return o == g })
}

// watch insists that a lease's Context ends in time: with its Until, or a little after the
// schedule has let go of whoever it held up.
func (w *world) watch(g *grant) {
	for !over(g.ctx) {
		end := g.until()
		if held := w.s.HeldUp(); held.After(end) {
			end = held
		}
		if time.Since(end) > ttl {
			w.violated("the Context of %s, of process %d, lives on %v after its Until", g.name, g.p.id, time.Since(g.until()))
			return
		}
		select {
		case <-time.After(time.Until(end) + ttl + 1):
		case <-g.ctx.Done():
		}
		interleave.Stop()
	}
}

// over says whether a Context is done. Its Err would look at the clock.
func over(ctx context.Context) bool {
	select {
	case <-ctx.Done():
		return true
	default:
		return false
	}
}
