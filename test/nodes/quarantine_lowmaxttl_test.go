package nodes_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// This file shows what a lower max TTL gains and costs, as docs/quarantine.md says.

var measuresStalls = flag.Bool("stalls", false, "measure the longest stall that leases survive; this stops the test's process again and again")

const lowMaxTTL = 2 * time.Second

// holdingEvenly returns ten leases whose renewals are evenly spread, so that one of them meets a stall at the worst moment.
func holdingEvenly(ctx context.Context, l *redlock.Locker, maxTTL time.Duration, opts ...redlock.LockOption) ([]*redlock.Lease, error) {
	var leases []*redlock.Lease
	for i := range 10 {
		lease, err := l.Acquire(ctx, fmt.Sprint("job", i), opts...)
		if err != nil {
			return nil, err
		}
		leases = append(leases, lease)
		time.Sleep(maxTTL / 3 / 10)
	}
	return leases, nil
}

// releaseAll releases the leases, and returns how many of them were lost.
func releaseAll(t *testing.T, leases []*redlock.Lease) (lost int) {
	t.Helper()
	for _, lease := range leases {
		if errors.Is(lease.Err(), redlock.ErrLost) {
			lost++
		}
		_ = lease.Release(t.Context()) // a lost lease fails it
	}
	return lost
}

func TestLowMaxTTL_BoundsTheStallThatALeaseSurvives(t *testing.T) {
	for stall, lost := range map[time.Duration]int{1200 * time.Millisecond: 0, lowMaxTTL: 10} {
		for _, ttl := range []time.Duration{lowMaxTTL, 30 * time.Second} {
			t.Run(fmt.Sprintf("%v with a TTL of %v", stall, ttl), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					mems := locktest.MemNodes(1)
					l := newQuiet(t, locktest.NodesAt(mems, 0), redlock.WithMaxTTL(lowMaxTTL))
					defer l.Close()
					require.NoError(t, l.InitForce(t.Context()))
					leases, err := holdingEvenly(t.Context(), l, lowMaxTTL, redlock.WithTTL(ttl))
					require.NoError(t, err)

					mems[0].Hang()
					time.Sleep(stall)
					mems[0].Resume()
					time.Sleep(lowMaxTTL)
					require.Equal(t, lost, releaseAll(t, leases))
				})
			})
		}
	}
}

func TestLowMaxTTL_ShortensTheQuarantine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plain := newQuiet(t, locktest.NodesAt(locktest.MemNodes(1), 0), redlock.WithMaxTTL(lowMaxTTL))
		defer plain.Close()
		require.Equal(t, 4*time.Second, locktest.TimeToAcquire(t, plain, "job").Truncate(time.Second))
		endpoint := locktest.OverEndpoint(t, locktest.AddressOf(locktest.MemNodes(1)[0]), redlock.WithMaxTTL(lowMaxTTL), redlock.WithTTL(lowMaxTTL))
		require.Equal(t, 16*time.Second, locktest.TimeToAcquire(t, endpoint, "job").Truncate(time.Second))
	})
}

// startEachKindCalm starts one real deployment of each kind, in which no stall of a few seconds begins a failover. It
// returns their addresses, and all their masters.
func startEachKindCalm(t *testing.T) (addresses map[string]string, masters []*redisproc.Server) {
	servers, group, cluster := redistest.Start(t, 2, redisproc.Options{}), locktest.StartGroup(t), locktest.StartCluster(t, 3, 0)
	require.NoError(t, errors.Join(group.Calm(t.Context()), cluster.Calm(t.Context())))
	return map[string]string{
		"plain": servers[0].Addr(), "endpoint": "redis+endpoint://" + servers[1].Addr(),
		"Sentinel": "redis+sentinel://" + strings.Join(group.Addrs(), ",") + "/" + group.Name,
		"Cluster":  "redis+cluster://" + strings.Join(cluster.Addrs(), ",") + "?votes=3",
	}, append(append(servers, group.Master), cluster.Masters...)
}

// With -v this prints the table of docs/quarantine.md.
func TestStallsOnRealServers(t *testing.T) {
	if !*measuresStalls {
		t.Skip("a measurement: run it with -stalls")
	}
	addresses, masters := startEachKindCalm(t)
	stalls := map[string]func(time.Duration){
		"the masters": func(d time.Duration) {
			for _, s := range masters {
				s.Stop()
			}
			time.Sleep(d)
			for _, s := range masters {
				s.Cont()
			}
		},
		"the holder": func(d time.Duration) {
			script := fmt.Sprintf("kill -STOP %[1]d; sleep %[2]f; kill -CONT %[1]d", os.Getpid(), d.Seconds())
			require.NoError(t, exec.CommandContext(t.Context(), "sh", "-c", script).Run())
		},
	}

	for _, maxTTL := range []time.Duration{lowMaxTTL, locktest.DefaultTTL} {
		lockers := make(map[string]*redlock.Locker)
		for kind, address := range addresses {
			lockers[kind] = newQuiet(t, parsed(t, address), redlock.WithMaxTTL(maxTTL), redlock.WithKeyPrefix(maxTTL.String()+":"))
			t.Cleanup(func() { _ = lockers[kind].Close() })
			require.NoError(t, lockers[kind].InitForce(t.Context()))
		}
		for stalled, stall := range stalls {
			t.Logf("max TTL %v, a stall of %s: %v", maxTTL, stalled, longestStalls(t, lockers, maxTTL, stall))
		}
	}
}

// longestStalls makes ever longer stalls, from half a max TTL on in steps of a twentieth. It returns for each Locker the
// last one before it first lost a lease, or 0 if that was the first.
func longestStalls(t *testing.T, lockers map[string]*redlock.Locker, maxTTL time.Duration, stall func(time.Duration)) map[string]time.Duration {
	longest, hasLost := make(map[string]time.Duration), make(map[string]bool)
	for d := maxTTL / 2; len(hasLost) < len(lockers); d += maxTTL / 20 {
		var mu sync.Mutex
		var holders sync.WaitGroup
		var failed error
		leases := make(map[string][]*redlock.Lease)
		for kind, l := range lockers {
			holders.Go(func() {
				held, err := holdingEvenly(t.Context(), l, maxTTL)
				mu.Lock()
				defer mu.Unlock()
				leases[kind], failed = held, errors.Join(failed, err)
			})
		}
		holders.Wait()
		require.NoError(t, failed)

		stall(d)
		time.Sleep(maxTTL - d)

		for kind := range lockers {
			if releaseAll(t, leases[kind]) > 0 {
				hasLost[kind] = true
			}
			if !hasLost[kind] {
				longest[kind] = d
			}
		}
	}
	return longest
}
