package guards_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// ledServer is the server that a failover client leads to.
type ledServer struct{ hellos atomic.Pointer[[]string] }

func (s *ledServer) announce(hellos ...string) *ledServer {
	s.hellos.Store(&hellos)
	return s
}

func (s *ledServer) Listen(context.Context, string, time.Duration) (backend.Subscription, error) {
	hellos := *s.hellos.Load()
	queue := make(chan string, len(hellos))
	for _, hello := range hellos {
		queue <- hello
	}
	return helloQueue{queue, sync.OnceFunc(func() { close(queue) })}, nil
}

type helloQueue struct {
	queue chan string
	end   func()
}

func (q helloQueue) Close() { q.end() }

func (q helloQueue) Next() (string, error) {
	if hello, ok := <-q.queue; ok {
		return hello, nil
	}
	return "", net.ErrClosed
}

// helloOf returns the hello of fake sentinel id, which announces the address of sentinel at.
func helloOf(id, at int, name string) string {
	return fmt.Sprintf("%s,%s,1,%s,master,6379,1", strings.Replace(locktest.FakeAddr(at), ":", ",", 1), locktest.FakeAddr(id), name)
}

func overClient(t *testing.T, g *sentinel.Group) *redlock.Locker {
	l, err := redlock.New([]redlock.Node{redlock.NodeOver(g)}, redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second))
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// playHellos lets a failover client hear of sentinels that name another master than the holder's (hazard H12).
func playHellos(t *testing.T, hellos ...string) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		mems, held := locktest.TwoMasters(t, nil)
		g := sentinel.HeardOn(new(ledServer).announce(hellos...), locktest.NewFakeGroup(mems).Names(0, 1))
		violation = locktest.FindSecondHolder(t, overClient(t, g), held)
	})
	return violation
}

func scenarioOneHello(t *testing.T) string { return playHellos(t, helloOf(0, 0, "g")) }

func scenarioAnyMasterName(t *testing.T) string {
	return playHellos(t, helloOf(0, 0, "a"), helloOf(1, 1, "a"), helloOf(2, 2, "g"))
}

func scenarioOtherSentinels(t *testing.T) string {
	return playHellos(t, helloOf(7, 0, "g"), helloOf(8, 1, "g"))
}

func TestSentinelHellos_ProveNoMasterIfMalformedSingleOrForeign(t *testing.T) {
	require.Empty(t, playHellos(t, "", "not,a,hello"))
	require.Empty(t, scenarioOneHello(t))
	require.Empty(t, scenarioAnyMasterName(t))
	require.Empty(t, scenarioOtherSentinels(t))
}

func TestFailoverClientFindsSentinelsThatReplaceOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeGroup(locktest.MemNodes(1)).Names(0, 1)
		server := new(ledServer).announce(helloOf(0, 0, "g"), helloOf(1, 1, "g"))
		g := sentinel.HeardOn(server, f)
		require.NoError(t, overClient(t, g).InitForce(t.Context()))
		began := time.Now()
		held, err := overClient(t, g).TryAcquire(t.Context(), "x")
		require.NoError(t, err)
		require.Less(t, time.Since(began), time.Second, "only the first Locker listens")

		f.Cut(0)
		server.announce(helloOf(1, 1, "g"), helloOf(2, 2, "g"), helloOf(2, 2, "a name that came later"))
		_, err = overClient(t, g).TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrHeld)
		time.Sleep(time.Minute)
		require.NoError(t, held.Err())
		require.NoError(t, held.Release(t.Context()))
	})
}
