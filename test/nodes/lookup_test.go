package nodes_test

import (
	"context"
	"io"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// Where a vote's master cannot be found out, Check says who said what, and what to do.
func TestALookUpSaysWhatToDo(t *testing.T) {
	for _, c := range []struct{ sentinels, says string }{
		{"one is left", "1 of its 3 sentinels answered, and a master needs the word of 2 (10.0.0.2:6379, 10.0.0.3:6379: connection refused) -> start the others"},
		{"two that differ", "they name different masters: 10.0.0.1:6379, 10.0.0.2:6379 -> wait"},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := locktest.NewFakeGroup(locktest.MemNodes(2)).Names(0, 1, 0)
			if c.sentinels == "two that differ" {
				f.Names(1, 2, 1)
			}
			r := locktest.OverGroup(t, f).Check(t.Context())[0]
			require.Contains(t, found(r, redlock.Problem), c.says)
		})
	}
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(3, 3)
		f.Mems[1].Kill()
		f.Mems[2].Kill()
		r := locktest.OverFake(t, f.Votes(3)).Check(t.Context())[0]
		require.Contains(t, found(r, redlock.Problem), "1 of the Cluster's 3 masters answered")
		require.Contains(t, found(r, redlock.Problem), "-> start the others")
	})

	alone := redistest.Start(t, 1, redisproc.Options{Args: []string{"--cluster-enabled", "yes"}})[0]
	r := locktest.OverRealGroup(t, redlock.Cluster(&redis.ClusterOptions{Addrs: []string{alone.Addr()}}, 1), redlock.WithNodeTimeout(5*time.Second)).Check(t.Context())[0]
	require.Contains(t, found(r, redlock.Problem), "the Cluster has no slots yet -> join its nodes with redis-cli --cluster create")
}

// newsGroup is a group of which one sentinel is silent, and the others tell of switches.
type newsGroup struct {
	*locktest.FakeGroup
	news chan string
}

func (g newsGroup) Ask(addr, name string, timeout time.Duration) (sentinel.Said, error) {
	if addr == locktest.FakeAddr(0) {
		time.Sleep(timeout)
		return sentinel.Said{}, os.ErrDeadlineExceeded
	}
	return g.FakeGroup.Ask(addr, name, timeout)
}

func (g newsGroup) Listen(string, time.Duration) (backend.Subscription, error) {
	return &newsEar{news: g.news, done: make(chan struct{})}, nil
}

type newsEar struct {
	news chan string
	done chan struct{}
	once sync.Once
}

func (e *newsEar) Next() (string, error) {
	select {
	case text := <-e.news:
		return text, nil
	case <-e.done:
		return "", io.EOF
	}
}

func (e *newsEar) Close() { e.once.Do(func() { close(e.done) }) }

// A silent sentinel costs nobody time, and a switch that another one tells of is followed at
// once, not with the next question a second later.
func TestSentinelNews(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(2)
		f := newsGroup{locktest.NewFakeGroup(mems).Names(0, 1), make(chan string)}
		g := &sentinel.Group{Name: "g", Addrs: []string{locktest.FakeAddr(0), locktest.FakeAddr(1), locktest.FakeAddr(2)}, Wire: f}
		l := locktest.OverRealGroup(t, []redlock.Node{redlock.NodeOver(g)})
		began := time.Now()
		require.NoError(t, l.Init(t.Context()))
		require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error { return nil }))
		require.Zero(t, time.Since(began), "virtual time goes on only where somebody waits")

		time.Sleep(node.SentinelEvery / 2)
		f.Names(1, 2)
		f.news <- "other 10.0.0.1 6379 10.0.0.2 6379"
		synctest.Wait()
		follows := func() string {
			w := locktest.NodesOf(l).Groups[0]
			w.Look <- struct{}{}
			defer func() { <-w.Look }()
			return w.Follow.Now.Addr
		}
		require.Equal(t, locktest.FakeAddr(0), follows(), "that was about another group")
		f.news <- "g 10.0.0.1 6379 10.0.0.2 6379"
		synctest.Wait()
		require.Equal(t, locktest.FakeAddr(1), follows())
	})
}
