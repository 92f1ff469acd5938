package node

import (
	"io"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/core/vote"
	"github.com/redlock-go/redlock/internal/memnode"
)

// The round trips and the node timeout of the tests.
const (
	near       = NearLink
	far        = 20 * time.Millisecond
	rigTimeout = 250 * time.Millisecond
)

func at(d time.Duration) clock.Moment {
	return clock.Moment{Instant: clock.Instant{Mono: d, Boot: d, Wall: d}}
}

// rig drives a pipeline by hand, against a sealed node in memory.
type rig struct {
	t       *testing.T
	p       *Pipeline
	mem     *memnode.Node
	session *memnode.Session
	now     time.Duration
	trip    time.Duration // the least that a reply takes
}

// sealedConfig seals a node in memory, and returns the Config of a deployment that has only this node.
func sealedConfig(mem *memnode.Node, kind trust.Kind) Config {
	d := NewDeployment(seal.NewSettings([]string{"a"}, seal.Strict, "lock:", time.Minute))
	mem.Put(d.SealKey, d.Spec(0).Text(0, mem.Replid()), 0)
	c := Config{Kind: kind, Name: "a", Deployment: d, Timeout: rigTimeout}
	if kind != trust.Address {
		c.Lag = trust.DeposedFor
	}
	return c
}

// coldRig returns a rig that was never connected.
func coldRig(t *testing.T, kind trust.Kind) *rig {
	r := &rig{t: t, now: time.Hour}
	r.mem = memnode.New("a", func() time.Time { return time.Unix(1_700_000_000, 0).Add(r.now) })
	r.p = NewPipeline(sealedConfig(r.mem, kind))
	return r
}

// newRig returns a rig that serves, over a link with that round trip.
func newRig(t *testing.T, kind trust.Kind, trip time.Duration) *rig {
	t.Helper()
	r := coldRig(t, kind)
	if kind != trust.Address {
		r.vouch()
	}
	r.p.mustDial = true
	r.connect(trip)
	r.wants(WantNothing)
	return r
}

func (r *rig) at() clock.Moment { return at(r.now) }

func (r *rig) vouch() {
	r.p.Confirm(trust.Confirmation{Epoch: 1, Age: time.Hour, AsOf: r.at().Instant}, r.at())
}

func (r *rig) identify() *backend.Reply {
	replies := make([]backend.Reply, 1)
	require.NoError(r.t, r.mem.Exec(r.mem.NewSession(), []backend.Call{{Op: backend.Identify}}, replies))
	return &replies[0]
}

func (r *rig) dial(shared *Greeting) {
	r.t.Helper()
	r.wants(WantDial)
	r.session = r.mem.NewSession()
	require.Empty(r.t, r.p.Dialled(nil, shared, r.at()))
}

func (r *rig) connect(trip time.Duration) {
	r.t.Helper()
	r.dial(nil)
	r.sends(backend.Hello)
	r.trip = trip
	require.Empty(r.t, r.reply())
	require.True(r.t, r.p.serves())
}

func (r *rig) submit(calls ...*Call) {
	r.t.Helper()
	for _, c := range calls {
		if a := r.p.Submit(c, r.at()); a != nil {
			r.t.Fatalf("%v was answered at once: %+v", c.Op, a)
		}
	}
}

// wants demands a step. The probe of an address that comes before it succeeds at once.
func (r *rig) wants(want Want) Step {
	r.t.Helper()
	step := r.p.Next(r.at())
	if isProbe := step.Want == WantConfirm && r.p.Kind == trust.Address; isProbe && want != WantConfirm {
		r.p.Confirm(trust.Reached(r.identify(), r.at().Instant), r.at())
		require.Empty(r.t, r.p.LookedUp(nil, r.at()))
		step = r.p.Next(r.at())
	}
	require.Equal(r.t, want, step.Want)
	return step
}

// sends demands a batch, with these ops if any are given.
func (r *rig) sends(want ...backend.Op) *Batch {
	r.t.Helper()
	b := r.wants(WantSend).Batch
	if want != nil {
		require.Equal(r.t, want, ops(b.Calls))
	}
	return b
}

// sendEach puts each call in flight, in a batch of its own.
func (r *rig) sendEach(calls ...*Call) {
	r.t.Helper()
	for _, c := range calls {
		r.submit(c)
		require.Equal(r.t, []*Call{c}, r.sends().out)
	}
}

// reply runs the oldest batch in flight. The server has forgotten the scripts of the calls at the given places.
func (r *rig) reply(forgotten ...int) []Result {
	r.t.Helper()
	b := r.p.out[0]
	r.now = max(r.now, b.sentAt.Mono+r.trip)
	for i := range b.Calls {
		if slices.Contains(forgotten, i) {
			b.Replies[i] = backend.Reply{Code: backend.Error, Err: errNoScript, NoScript: true}
			continue
		}
		require.NoError(r.t, r.mem.Exec(r.session, b.Calls[i:i+1], b.Replies[i:i+1]))
	}
	return r.p.Replied(nil, r.at())
}

func acquire(name string) *Call {
	token := &Token{ID: "token of " + name, Sent: make([]bool, 1)}
	token.SetKeys("lock:", name)
	return &Call{Op: backend.Acquire, TTL: time.Minute, Token: token}
}

// release ends the token of a call, and returns its release.
func release(c *Call) *Call {
	c.Token.Ended.Store(true)
	return &Call{Op: backend.Release, Token: c.Token}
}

func own(k backend.Call) *Call { return &Call{Op: k.Op, Own: &k} }

func plainRead() *Call { return own(backend.Call{Op: backend.ReadType, Key: "k"}) }

func callsOf(results []Result) (calls []*Call) {
	for _, res := range results {
		calls = append(calls, res.Call)
	}
	return calls
}

func TestABrokenConnectionRepeatsItsBatchesInOrder(t *testing.T) {
	r := newRig(t, trust.Address, far)
	calls := []*Call{acquire("a"), acquire("b"), acquire("c"), acquire("newer")}
	old := r.session
	r.sendEach(calls[:3]...)
	r.submit(calls[3])
	for range 3 {
		require.Empty(t, r.p.Replied(io.EOF, r.at()))
		if len(r.p.out) > 0 {
			r.wants(WantNothing)
		}
	}
	r.wants(WantHangUp)
	r.connect(far)
	b := r.sends(backend.Kill, backend.Acquire, backend.Acquire, backend.Acquire, backend.Acquire, backend.Check)
	require.Equal(t, calls, b.out)
	for i, c := range b.Calls[1:5] {
		require.Equal(t, i < 3, c.Repeated)
	}
	for _, res := range r.reply() {
		require.Equal(t, vote.Granted, res.Answer.Vote())
	}
	require.False(t, r.mem.Alive(old))
	require.True(t, r.p.IsSettled())
}

func TestACallIsRepeatedOnceAndNotAfterATimeout(t *testing.T) {
	r := newRig(t, trust.Address, far)
	c := acquire("a")
	r.sendEach(c)
	require.Empty(t, r.p.Replied(io.EOF, r.at()))
	r.wants(WantHangUp)
	r.connect(far)
	r.sends()
	require.Equal(t, []*Call{c}, callsOf(r.p.Replied(io.EOF, r.at())))

	r = newRig(t, trust.Address, far)
	r.sendEach(acquire("a"), acquire("b"))
	for range 2 {
		require.Len(t, r.p.Replied(os.ErrDeadlineExceeded, r.at()), 1)
	}
}

func TestADroppedConnectionEndsWhenItsBatchesAreBack(t *testing.T) {
	r := newRig(t, trust.Address, far)
	r.sendEach(plainRead())
	r.p.drop()
	r.submit(plainRead())
	r.wants(WantNothing)
	require.Len(t, r.reply(), 1)
	r.wants(WantHangUp)
	r.dial(nil)
	r.p.drop() // the dial may have led to the old master
	r.sends(backend.Hello)
	r.reply()
	r.wants(WantHangUp)
}

func TestTheQueueIsBounded(t *testing.T) {
	r := newRig(t, trust.Address, near)
	held := acquire("a")
	r.sendEach(held)
	r.submit(slices.Repeat([]*Call{plainRead()}, maxQueue)...)
	require.Equal(t, failure(errQueueFull), r.p.Submit(release(held), r.at()))
	require.Contains(t, r.p.owed.of, held.Token.ID, "the release is not lost")
}

// extraWait gives a caller up to one more node timeout while the node connects or a call is resent. It gives none if no
// call waits, or after the node has timed out.
func TestPatience(t *testing.T) {
	r := coldRig(t, trust.Address)
	left := func(after time.Duration) time.Duration {
		r.now += after
		return r.p.extraWait(r.at())
	}
	require.Zero(t, left(0), "no call waits")
	r.submit(acquire("a"))
	r.dial(nil)
	r.sends(backend.Hello)
	require.Equal(t, rigTimeout, left(3*rigTimeout), "connecting has timeouts of its own")
	r.reply()
	r.sends()
	require.Equal(t, rigTimeout-far, left(far), "the node timeout began with the connection")
	require.Zero(t, left(rigTimeout))
	r.reply(0)
	r.sends()
	require.Equal(t, rigTimeout-far, left(far), "and anew with the resumed call")
	r.p.Replied(io.EOF, r.at())
	require.Equal(t, rigTimeout, left(rigTimeout), "a broken connection is replaced")

	r.wants(WantHangUp)
	r.connect(far)
	r.sends()
	r.submit(acquire("b"))
	r.p.Replied(os.ErrDeadlineExceeded, r.at())
	r.wants(WantHangUp)
	r.wants(WantDial)
	require.Zero(t, left(0), "a node that hangs costs one timeout")
}

func ops(calls []backend.Call) (all []backend.Op) {
	for i := range calls {
		all = append(all, calls[i].Op)
	}
	return all
}
