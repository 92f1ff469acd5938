package locktest

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/memnode"
)

// LaggingDialer is a vote whose deposed server may go on granting for lag.
type LaggingDialer struct {
	backend.Dialer
	By time.Duration
}

// Lag returns by how much the node's quarantine is longer.
func (d LaggingDialer) Lag() time.Duration { return d.By }

// FakeGroup is a Sentinel group of in-memory servers, as one client sees it.
type FakeGroup struct {
	Mems []*memnode.Node
	Mu   sync.Mutex
	said []sentinel.Report // per sentinel; one without id is out of reach
	from []time.Time       // …and since when it has this master
	asks int
	late [3]time.Duration // per sentinel: how long after the timeout it answers, or 0
	Slow time.Duration    // to connect to a master

	Quorum int // what the sentinels report as their quorum

	// isMember marks the sentinels that the others list: all after OverGroup, and otherwise those that have answered a
	// client. So a test that uses only one has a lone sentinel.
	isMember [3]bool
}

// NewFakeGroup makes a group of the servers. Names says which is the master.
func NewFakeGroup(mems []*memnode.Node) *FakeGroup {
	return &FakeGroup{Mems: mems, said: make([]sentinel.Report, 3), from: make([]time.Time, 3)}
}

// Names lets the given sentinels, or all, name a master, as if they had it for long.
func (f *FakeGroup) Names(mem int, epoch int64, sentinels ...int) *FakeGroup {
	if len(sentinels) == 0 {
		sentinels = []int{0, 1, 2}
	}
	f.Mu.Lock()
	defer f.Mu.Unlock()
	for _, i := range sentinels {
		f.said[i] = sentinel.Report{ID: FakeAddr(i), Known: true, Master: FakeAddr(mem), Epoch: epoch}
		f.from[i] = time.Now().Add(-time.Hour)
	}
	return f
}

// Now lets all sentinels have their master since now.
func (f *FakeGroup) Now() *FakeGroup { return f.Since(time.Now()) }

// Since lets all sentinels have their master since then.
func (f *FakeGroup) Since(then time.Time) *FakeGroup {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	for i := range f.from {
		f.from[i] = then
	}
	return f
}

// Watches lets the given sentinels show the present run_id of a server. After Names they confirm only an address.
func (f *FakeGroup) Watches(server *memnode.Node, sentinels ...int) *FakeGroup {
	return f.show(server.RunID(), sentinel.Sees, sentinels)
}

// ShowsNoRunID makes the given sentinels blank or blind.
func (f *FakeGroup) ShowsNoRunID(sight sentinel.Sight, sentinels ...int) *FakeGroup {
	return f.show("", sight, sentinels)
}

func (f *FakeGroup) show(runID string, sight sentinel.Sight, sentinels []int) *FakeGroup {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	for _, i := range sentinels {
		f.said[i].RunID = runID
		f.said[i].Sight = sight
	}
	return f
}

// MoveName lets the address of server mem lead new connections to another server. Open connections stay.
func (f *FakeGroup) MoveName(mem int, to *memnode.Node) *FakeGroup {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	f.Mems = slices.Clone(f.Mems) // the view of another client may share it
	f.Mems[mem] = to
	return f
}

// FailsOver lets a sentinel lead a failover, in which no replica has been promoted yet. Names ends it.
func (f *FakeGroup) FailsOver(leader int) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	f.said[leader].Replaces = f.said[leader].Master
}

// LeadTo lets the addresses of the given sentinels lead to those of another deployment, which name a master of their own.
func (f *FakeGroup) LeadTo(deployment string, mem int, sentinels ...int) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	for _, i := range sentinels {
		f.said[i] = sentinel.Report{ID: deployment + FakeAddr(i), Known: true, Master: FakeAddr(mem), Epoch: 1}
	}
}

// Cut takes sentinels out of reach.
func (f *FakeGroup) Cut(sentinels ...int) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	for _, i := range sentinels {
		f.said[i] = sentinel.Report{}
	}
}

// Delay lets sentinels answer d after the timeout.
func (f *FakeGroup) Delay(d time.Duration, sentinels ...int) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	for _, i := range sentinels {
		f.late[i] = d
	}
}

// awaitAnswer waits for a delayed sentinel, or until ctx ends.
func (f *FakeGroup) awaitAnswer(ctx context.Context, addr string, timeout time.Duration) error {
	f.Mu.Lock()
	late := f.late[fakeIndex(addr)]
	f.Mu.Unlock()
	if late == 0 {
		return nil
	}

	defer time.AfterFunc(timeout, func() { hedge.ReportLate(ctx, context.DeadlineExceeded) }).Stop()
	select {
	case <-time.After(timeout + late):
	case <-ctx.Done():
	}
	return ctx.Err()
}

// Ask returns what a sentinel says.
func (f *FakeGroup) Ask(ctx context.Context, addr, _ string, timeout time.Duration) (sentinel.Report, error) {
	if err := f.awaitAnswer(ctx, addr, timeout); err != nil {
		return sentinel.Report{}, err
	}

	f.Mu.Lock()
	defer f.Mu.Unlock()
	f.asks++
	if s := f.said[fakeIndex(addr)]; s.ID != "" {
		s.Age, s.Quorum = time.Since(f.from[fakeIndex(addr)]), f.Quorum
		f.isMember[fakeIndex(addr)] = true
		f.listPeers(&s, addr)
		return s, nil
	}
	return sentinel.Report{}, errors.New("connection refused")
}

// listPeers adds the other members to the report of the sentinel at addr. A lookup ends at a majority, so only that list
// tells a client that the slowest sentinel is no stranger.
func (f *FakeGroup) listPeers(report *sentinel.Report, addr string) {
	deployment := strings.TrimSuffix(report.ID, addr)
	for i, isMember := range f.isMember {
		if peer := FakeAddr(i); isMember && peer != addr {
			report.AddPeer(deployment+peer, "")
		}
	}
}

// Asked returns how often the sentinels were asked.
func (f *FakeGroup) Asked() int {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	return f.asks
}

// Listen fails: the fake sentinels announce nothing, so the client has to ask them.
func (f *FakeGroup) Listen(context.Context, string, time.Duration) (backend.Subscription, error) {
	return nil, errors.New("connection refused")
}

// Dial connects to a server of the group.
func (f *FakeGroup) Dial(ctx context.Context, addr string, timeout time.Duration) (backend.Conn, error) {
	time.Sleep(f.Slow)
	return f.serverAt(addr).Dialer().Dial(ctx, timeout)
}

func (f *FakeGroup) serverAt(addr string) *memnode.Node {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	return f.Mems[fakeIndex(addr)]
}

// ListenMaster subscribes at a server of the group.
func (f *FakeGroup) ListenMaster(ctx context.Context, addr, channel string, timeout time.Duration) (backend.Subscription, error) {
	return f.serverAt(addr).Dialer().(backend.Listener).Listen(ctx, channel, timeout)
}

// OverGroup makes a Locker over one fake group, with a max TTL of a second.
func OverGroup(t *testing.T, f *FakeGroup, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	f.Mu.Lock()
	f.isMember = [3]bool{true, true, true}
	f.Mu.Unlock()

	g := &sentinel.Group{Name: "g", Addrs: []string{FakeAddr(0), FakeAddr(1), FakeAddr(2)}, Wire: f}
	l, err := redlock.New([]redlock.Node{redlock.NodeOver(g)}, append([]redlock.Option{redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second)}, opts...)...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// TwoMasters is a group whose old master, 0, is sealed and serves, and whose new
// one, 1, is out of quarantine and has granted x to a lease that is renewed.
func TwoMasters(t *testing.T, before func(mems []*memnode.Node)) (mems []*memnode.Node, held *redlock.Lease) {
	t.Helper()
	mems = MemNodes(2)
	require.NoError(t, OverGroup(t, NewFakeGroup(mems).Names(0, 1)).InitForce(t.Context()))
	if before != nil {
		before(mems)
	}
	held, err := OverGroup(t, NewFakeGroup(mems).Names(1, 2)).Acquire(t.Context(), "x")
	require.NoError(t, err)
	return mems, held
}

// FindSecondHolder says whether a second holder of x was found.
func FindSecondHolder(t *testing.T, l *redlock.Locker, held *redlock.Lease) (violation string) {
	t.Helper()
	second, err := l.TryAcquire(t.Context(), "x")
	if err == nil && held.Err() == nil {
		_ = second.Release(t.Context())
		violation = "an old master gave away what its successor had given"
	}
	require.NoError(t, held.Release(t.Context()))
	return violation
}
