package sentinel

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/locate"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/seal"
)

const (
	ourMaster   = "10.0.0.1:6379"
	otherMaster = "10.0.1.1:6379"
)

// scriptedWire has the Report of each address that answers.
type scriptedWire struct {
	Wire
	reports sync.Map
}

func (s *scriptedWire) Ask(_ context.Context, addr, _ string, _ time.Duration) (Report, error) {
	if r, ok := s.reports.Load(addr); ok {
		return r.(Report), nil
	}
	return Report{}, errors.New("connection refused")
}

func (*scriptedWire) Dial(context.Context, string, time.Duration) (backend.Conn, error) {
	return nil, errors.ErrUnsupported
}

func (*scriptedWire) Listen(context.Context, string, time.Duration) (backend.Subscription, error) {
	return nil, errors.ErrUnsupported
}

// start puts the sentinels of a deployment at addrs.
func (s *scriptedWire) start(deployment, master string, addrs ...string) {
	for _, addr := range addrs {
		r := Report{ID: deployment + addr, Known: true, Master: master, RunID: deployment, Age: time.Hour}
		for _, peer := range addrs {
			if peer != addr {
				r.peerIDs = append(r.peerIDs, deployment+peer)
				r.peerAddrs = append(r.peerAddrs, peer)
			}
		}
		s.reports.Store(addr, r)
	}
}

// watchOurGroup returns a Watch that has found our sentinels at a, b and c.
func watchOurGroup(t *testing.T, configured ...string) (*Watch, *scriptedWire) {
	t.Helper()
	wire := new(scriptedWire)
	wire.start("ours", ourMaster, "a", "b", "c")

	c := node.Config{Name: "g", Timeout: time.Second, Deployment: node.NewDeployment(seal.NewSettings([]string{"g"}, seal.Strict, "lock:", time.Second))}
	watcher := node.Watcher{OnEvent: func(*node.Voter, node.Event) {}, OnObserved: func() {}}
	w := NewWatch(&Group{Name: "g", Addrs: configured, Wire: wire}, c, clock.System(), watcher, func() bool { return false })
	t.Cleanup(func() {
		w.Close()
		w.Voter().Close()
		w.Wait()
	})

	_, err := w.Master(0)
	require.NoError(t, err)
	return w, wire
}

func TestProbe_TellsStrangersFromOurSentinels(t *testing.T) {
	for name, c := range map[string]struct {
		report     Report
		isStranger bool
	}{
		"another master": {Report{ID: "new", Known: true, Master: otherMaster, RunID: "other"}, true},
		"another process at our master's IP address":         {Report{ID: "new", Known: true, Master: ourMaster, RunID: "other", peerIDs: []string{"x"}}, true},
		"the same, at a lone sentinel":                       {Report{ID: "new", Known: true, Master: ourMaster, RunID: "other"}, false},
		"our master":                                         {Report{ID: "new", Known: true, Master: ourMaster, RunID: "ours"}, false},
		"our master, before its first INFO":                  {Report{ID: "new", Known: true, Master: ourMaster}, false},
		"a peer of ours, after a failover":                   {Report{ID: "new", Known: true, Master: otherMaster, Epoch: 1, peerIDs: []string{"oursb"}}, false},
		"a peer of ours, with another master in our epoch":   {Report{ID: "new", Known: true, Master: otherMaster, peerIDs: []string{"oursb"}}, true},
		"a peer of ours, with another address of our master": {Report{ID: "new", Known: true, Master: otherMaster, RunID: "ours", peerIDs: []string{"oursb"}}, false},
		"a sentinel that has not joined yet":                 {Report{ID: "new", Known: true, Master: otherMaster, Quorum: 2}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			w, wire := watchOurGroup(t, "a")
			wire.reports.Store("a", c.report)
			require.Equal(t, c.isStranger, len(w.Probe(t.Context())) == 1, name)
		})
	}
}

func TestWatch_StaysWithSentinelsThatHaveForgottenTheGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, wire := watchOurGroup(t, "a", "b")
		wire.start("other", otherMaster, "a", "x", "y")
		wire.reports.Store("b", Report{ID: "oursb", Forgot: true})
		wire.reports.Delete("c")

		for range 2 {
			_, err := w.Master(0)
			require.ErrorContains(t, err, errOtherGroup.Error())
			time.Sleep(locate.LeaveInDoubtAfter)
		}
	})
}

func TestWatch_FollowsOnlyItsConfiguredAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, wire := watchOurGroup(t, "a")
		wire.start("new", otherMaster, "a", "x", "y")
		wire.start("unrelated", "10.0.2.1:6379", "b", "c", "z")

		m, err := w.Master(0)
		require.NoError(t, err)
		require.Equal(t, otherMaster, m.Addr)
	})
}

func TestStranger_CountsForNoFailoverAndNoCensus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, wire := watchOurGroup(t, "a")
		wire.reports.Store("c", Report{ID: "other", Known: true, Master: otherMaster, Epoch: 9})

		require.Zero(t, w.FindFailover(t.Context(), Failover{}))
		census, err := w.TakeCensus(t.Context())
		require.NoError(t, err)
		require.Equal(t, []string{"c"}, census.Silent)
		require.NotContains(t, census.members, "c")
	})
}

// A lookup ends at a majority, so the leader of a failover may be a sentinel that the client has never heard.
func TestFindFailover_BelievesASentinelThatWasOnlyListed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, wire := watchOurGroup(t, "a", "b", "c")
		wire.start("ours", ourMaster, "a", "b", "unheard")
		wire.reports.Delete("c")
		wire.reports.Delete("unheard")
		_, err := w.Master(0)
		require.NoError(t, err)

		wire.reports.Store("unheard", Report{ID: "oursunheard", Known: true, Master: otherMaster, Epoch: 1})

		require.True(t, w.FindFailover(t.Context(), Failover{}).IsShown())
	})
}
