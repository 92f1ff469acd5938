package nodes_test

import (
	"context"
	"errors"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// oldSide is the way of a client that stands on the side of the first master: it
// reaches that one whatever happens, and the others until it is cut off.
type oldSide struct {
	front, master string

	mu    sync.Mutex
	off   bool
	conns []net.Conn
}

var errCutOff = errors.New("no route to host")

func (s *oldSide) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	own := addr == s.front
	if own {
		addr = s.master
	}
	s.mu.Lock()
	off := s.off
	s.mu.Unlock()
	if off && !own {
		return nil, errCutOff
	}
	c, err := (&net.Dialer{}).DialContext(ctx, network, addr)
	if err != nil || own {
		return c, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.off {
		_ = c.Close()
		return nil, errCutOff
	}
	s.conns = append(s.conns, c)
	return c, nil
}

// cut takes all but the old master out of its reach.
func (s *oldSide) cut() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.off = true
	for _, c := range s.conns {
		_ = c.Close()
	}
}

// splitGroup is a group whose first master stands behind a proxy.
func splitGroup(t *testing.T, args ...string) (*redisproc.Group, *faultproxy.Proxy) {
	t.Helper()
	if _, err := redisproc.Find(); err != nil {
		if os.Getenv("CI") == "true" {
			t.Fatal(err)
		}
		t.Skip(err)
	}
	var p *faultproxy.Proxy
	g, err := redisproc.StartGroupBehind(context.Background(), "main", 1, 3, func(server string) (string, error) {
		if p != nil {
			return server, nil
		}
		var err error
		if p, err = faultproxy.New(server); err != nil {
			return "", err
		}
		return p.Addr(), nil
	}, args...)
	require.NoError(t, err)
	t.Cleanup(func() {
		require.NoError(t, g.Close())
		p.Close()
	})
	return g, p
}

// TestSentinelIsolatedMaster cuts a group's master off, together with a client that
// goes on with it, while the other side promotes the replica and a client there goes
// on with that one (hazard H12). With min-replicas-to-write the old master stops
// granting within min-replicas-max-lag, before its successor begins.
func TestSentinelIsolatedMaster(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g, p := splitGroup(t, "--min-replicas-to-write", "1", "--min-replicas-max-lag", "1", "--repl-ping-replica-period", "1")
	way := &oldSide{front: p.Addr(), master: g.Master.Addr()}
	opts := []redlock.Option{redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second)}
	inside := redlock.Sentinel(&redis.FailoverOptions{MasterName: g.Name, SentinelAddrs: g.Addrs(), Dialer: way.dial})
	a := locktest.ShortenLag(locktest.OverRealGroup(t, []redlock.Node{inside}, opts...))
	b := locktest.ShortenLag(locktest.OverRealGroup(t, []redlock.Node{locktest.GroupNode(g)}, opts...))
	require.NoError(t, a.Init(t.Context()))
	for _, r := range b.Check(t.Context()) {
		require.True(t, r.OK, "%+v", r)
	}
	l := newTraffic(t)
	l.drive("old side ", a, 2, 1)
	l.drive("new side ", b, 2, 1)
	require.Eventually(t, func() bool { return l.grants("old side ", 0) > 50 && l.grants("new side ", 0) > 50 }, time.Minute, 10*time.Millisecond)

	way.cut()
	p.Set(faultproxy.Fault{BlackholeUp: true, BlackholeDown: true})
	at := l.now()
	heir := g.Replicas[0]
	admin := redis.NewClient(&redis.Options{Addr: heir.Addr()})
	defer admin.Close()
	require.Eventually(t, func() bool {
		return redistest.Info(admin.Info(context.Background(), "replication").Val(), "role") == "master"
	}, 20*time.Second, 10*time.Millisecond)
	former := redis.NewClient(&redis.Options{Addr: way.master})
	defer former.Close()
	require.Equal(t, "master", redistest.Info(former.Info(t.Context(), "replication").Val(), "role"), "there are two now, else the test proves nothing")
	// It has no replica itself, and is told to do without for the rest of the test.
	require.NoError(t, admin.ConfigSet(t.Context(), "min-replicas-to-write", "0").Err())
	promotion := l.now()
	require.Eventually(t, func() bool { return l.grants("new side ", promotion) > 20 }, 20*time.Second, 10*time.Millisecond)
	t.Logf("cut at %v, promoted at %v; grants by the isolated side after the cut: %d", at, promotion, l.grants("old side ", at))
	l.stop()
}

// grants is how often clients of a name were granted something from a time on.
func (l *traffic) grants(who string, since time.Duration) (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, o := range l.history {
		if o.Kind == judge.Acquire && o.Outcome == judge.OK && o.Start >= since && strings.HasPrefix(o.Client, who) {
			n++
		}
	}
	return n
}

// TestSentinelWithoutMinReplicas: Check complains of a group that would go on granting
// on both sides of a cut, and says what to do; done, it is content.
func TestSentinelWithoutMinReplicas(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := locktest.StartGroup(t)
	l := locktest.OverRealGroup(t, []redlock.Node{locktest.GroupNode(g)})
	require.NoError(t, l.Init(t.Context()))
	about := func() (found []redlock.Finding) {
		for _, f := range l.Check(t.Context())[0].Findings {
			if f.Severity == redlock.Problem {
				found = append(found, f)
			}
		}
		return found
	}
	found := about()
	require.Len(t, found, 1, "%+v", found)
	require.Contains(t, found[0].What, "without min-replicas-to-write")
	require.Contains(t, found[0].Do, "set min-replicas-to-write to one less than the number of its replicas, at least 1, and min-replicas-max-lag to at most 10")

	admin := redis.NewClient(&redis.Options{Addr: g.Master.Addr()})
	defer admin.Close()
	require.NoError(t, admin.ConfigSet(t.Context(), "min-replicas-to-write", "1").Err())
	require.NoError(t, admin.ConfigSet(t.Context(), "min-replicas-max-lag", "10").Err())
	require.Empty(t, about())
	g.Replicas[0].Kill()
	require.Eventually(t, func() bool {
		found := about()
		return len(found) == 1 && strings.Contains(found[0].What, "no replica in sync")
	}, 10*time.Second, 20*time.Millisecond)
}
