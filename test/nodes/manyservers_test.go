package nodes_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// balancer is an address that leads each connection to the next server.
type balancer struct {
	backend.Dialer
	mems atomic.Pointer[[]*memnode.Node]
	next atomic.Int64
}

func over(mems ...*memnode.Node) *balancer {
	b := &balancer{Dialer: mems[0].Dialer()}
	b.mems.Store(&mems)
	return b
}

func (b *balancer) Dial(timeout time.Duration) (backend.Conn, error) {
	mems := *b.mems.Load()
	return mems[int(b.next.Add(1))%len(mems)].Dialer().Dial(timeout)
}

const sharedAddress = "several servers answer at"

// objects says whether Check finds several servers behind an address.
func objects(t *testing.T, l *redlock.Locker) bool {
	t.Helper()
	for _, r := range l.Check(t.Context()) {
		for _, f := range r.Findings {
			if strings.Contains(f.What, sharedAddress) {
				require.Equal(t, redlock.Problem, f.Severity)
				return true
			}
		}
	}
	return false
}

func TestOneAddressManyServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var told atomic.Int64
		h := newHost(t, "a", []redlock.Node{redlock.NodeOver(over(locktest.MemNodes(3)...))}, redlock.WithHooks(redlock.Hooks{OtherServers: func(e redlock.OtherServersEvent) {
			told.Add(int64(len(e.Nodes) + len(e.Instead)))
		}}))
		time.Sleep(nodeset.ListsEvery)
		require.Contains(t, h.Said(), sharedAddress)
		require.EqualValues(t, 1, told.Load())
		require.True(t, objects(t, h.Locker))
	})
}

// A server that restarts, or whose place another one takes, is one at a time.
func TestOneServerAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(2)
		b := over(mems[0])
		h := newHost(t, "a", []redlock.Node{redlock.NodeOver(b)})
		for range 10 {
			mems[0].Kill()
			time.Sleep(time.Second)
			mems[0].Start()
			time.Sleep(13 * time.Second)
			require.False(t, objects(t, h.Locker))
		}
		mems[0].Kill()
		successor := mems[1:]
		b.mems.Store(&successor)
		time.Sleep(time.Minute)
		require.False(t, objects(t, h.Locker))
		require.NotContains(t, h.Said(), sharedAddress)
	})
}

func TestLocksInAnotherDatabaseAreTold(t *testing.T) {
	addr := redistest.Start(t, 1, redisproc.Options{})[0].Addr()
	for _, url := range []string{"redis://" + addr + "/0", "redis://" + addr + "/3"} {
		nodes, err := redlock.ParseNodes(url)
		require.NoError(t, err)
		l, err := redlock.New(nodes)
		require.NoError(t, err)
		defer l.Close()
		require.NoError(t, l.Init(t.Context()))
		findings := ""
		for _, r := range l.Check(context.Background()) {
			require.True(t, r.OK)
			for _, f := range r.Findings {
				findings += f.What + "\n"
			}
		}
		if strings.HasSuffix(url, "/3") {
			require.Contains(t, findings, "database 0 has a seal, too")
		} else {
			require.NotContains(t, findings, "has a seal, too")
		}
	}
}
