package nodes_test

import (
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// A server that takes no writes is found by who locks and by Check, with the same advice, and
// that ends it.
func TestAdviceForAServerThatTakesNoWrites(t *testing.T) {
	servers := redistest.Start(t, 1, redisproc.Options{})
	l := locktest.OverServers(t, servers, redlock.WithNodeTimeout(5*time.Second))
	require.NoError(t, l.Init(t.Context()))
	admin := redis.NewClient(&redis.Options{Addr: servers[0].Addr()})
	defer admin.Close()
	for _, c := range []struct{ setting, bad, good, says, do string }{
		{"maxmemory", "1", "0", "OOM", "raise maxmemory, or free some"},
		{"min-replicas-to-write", "1", "0", "NOREPLICAS", "bring its replicas back, or lower min-replicas-to-write"},
	} {
		require.NoError(t, admin.ConfigSet(t.Context(), c.setting, c.bad).Err())
		_, err := l.TryAcquire(t.Context(), "x")
		require.ErrorContains(t, err, c.do)
		r := l.Check(t.Context())[0]
		require.False(t, r.OK)
		require.Contains(t, found(r, redlock.Problem), "it takes no locks now: "+c.says)
		require.Contains(t, found(r, redlock.Problem), " -> "+c.do)
		require.NoError(t, admin.ConfigSet(t.Context(), c.setting, c.good).Err())
		require.True(t, l.Check(t.Context())[0].OK)
		lease, err := l.TryAcquire(t.Context(), "x")
		require.NoError(t, err)
		require.NoError(t, lease.Release(t.Context()))
	}
}

// Who gives up at once begins the quarantines all the same, and tells the truth about when
// trying again succeeds, or why it does not.
func TestAdviceToTryAgain(t *testing.T) {
	for _, refuses := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			mems := locktest.MemNodes(3)
			for i, mem := range mems {
				mem.Delay(time.Duration(i+1) * time.Millisecond)
				if refuses {
					mem.Refuse(backend.Seal, errors.New("OOM command not allowed"))
				}
			}
			once := func() error { // as a command does
				l := locktest.OverMem(t, mems, redlock.WithLogger(slog.New(slog.DiscardHandler)))
				defer l.Close()
				lease, err := l.TryAcquire(t.Context(), "x")
				if err == nil {
					err = lease.Release(t.Context())
				}
				return err
			}
			err := once()
			q, ok := errors.AsType[*redlock.QuorumError](err)
			require.True(t, ok)
			if refuses {
				require.ErrorContains(t, err, "could not be written: OOM command not allowed (raise maxmemory")
				return
			}
			time.Sleep(q.RetryAfter)
			require.NoError(t, once())
		})
	}
}

// A master that restarted is sealed by whoever locks, however short that one lives.
func TestAShortLifeSealsWhoRestarted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(3, 3)
		require.NoError(t, locktest.OverFake(t, f.Votes(3)).Init(t.Context()))
		f.Mems[2].Forget()
		for i := range f.Mems {
			f.Delay(i, time.Duration(i+1)*time.Millisecond)
		}
		l := locktest.OverFake(t, f.Votes(3))
		_, err := l.TryAcquire(t.Context(), "x")
		require.NoError(t, err)
		require.NoError(t, l.Close())
		require.Contains(t, found(locktest.OverFake(t, f.Votes(3)).Check(t.Context())[2], redlock.Problem), "it is quarantined for another")
	})
}

// Check gives the advice that fits the seal it finds: that for another setting would lead a
// client of an old list into the next error.
func TestAdviceForAnotherSeal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(5)
		was := locktest.OverList(t, locktest.ListOf(mems, oldList), 0)
		require.Contains(t, found(was.Check(t.Context())[0], redlock.Problem), "redlock init, if no node of the list was ever used; else lock any name")
		require.NoError(t, was.Init(t.Context()))
		other := locktest.OverMem(t, mems[:1], redlock.WithKeyPrefix("other:"))
		require.Contains(t, found(other.Check(t.Context())[0], redlock.Warning), `it is sealed for the prefix "lock:", and not for "other:"`)
		more := locktest.OverMem(t, mems) // whose fourth and fifth are new
		require.Contains(t, found(more.Check(t.Context())[4], redlock.Problem), "first see to the nodes that are sealed for another setting")
		now := locktest.OverList(t, locktest.ListOf(mems, newList), 1)
		require.NoError(t, now.Reconfigure(t.Context(), locktest.ListOf(mems, oldList)))
		all := ""
		for _, r := range was.Check(t.Context()) {
			all += found(r, redlock.Problem)
		}
		require.Contains(t, all, "give it the one in force, and its version (WithListVersion, --list-version)")
		require.Contains(t, all, "take the node off the list")
		require.NotContains(t, all, "init --replace")
	})
}
