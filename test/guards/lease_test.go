package guards_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// storyKeptNot: a majority hangs at the Release of a short job that is to keep its name.
func storyKeptNot(t *testing.T) string {
	return locktest.Story(t, func(t *testing.T, mems []*memnode.Node, a, b *redlock.Locker) string {
		lease, err := a.Acquire(t.Context(), "job", redlock.WithMinHold(800*time.Millisecond))
		require.NoError(t, err)
		got := time.Now()
		for _, n := range mems[:2] {
			n.Hang()
		}
		require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrNoQuorum)
		for _, n := range mems[:2] {
			n.Resume()
		}
		second, err := b.Acquire(t.Context(), "job")
		require.NoError(t, err)
		defer func() { require.NoError(t, second.Release(t.Context())) }()
		if time.Since(got) < 800*time.Millisecond {
			return "the deletes that were owed freed a name that was to stay taken"
		}
		return ""
	})
}

// storyBriefGift: the lease that a caller is handed has less left than the caller's name
// is to stay taken.
func storyBriefGift(t *testing.T) string {
	return locktest.Story(t, func(t *testing.T, _ []*memnode.Node, a, b *redlock.Locker) string {
		first, err := a.Acquire(t.Context(), "job", redlock.WithoutRenewal())
		require.NoError(t, err)
		time.Sleep(5 * time.Millisecond)
		const least = 998 * time.Millisecond // the keys last for 995 yet
		heir := locktest.NextHolder(t, a, first, func() {}, redlock.WithoutRenewal(), redlock.WithMinHold(least))
		got := time.Now()
		require.Equal(t, first.Token(), heir.Token(), "it was handed over")
		<-heir.Context().Done() // a Release would have let the keys stand
		second, err := b.Acquire(t.Context(), "job")
		require.NoError(t, err)
		defer func() { require.NoError(t, second.Release(t.Context())) }()
		if time.Since(got) < least {
			return "a name was free before the min hold of who was handed it"
		}
		return ""
	})
}

// storyBlindGift: Break has ended a lease and another process has the name, when the lease
// is handed on.
func storyBlindGift(t *testing.T) string {
	return locktest.Story(t, func(t *testing.T, _ []*memnode.Node, a, b *redlock.Locker) (sin string) {
		first, err := a.Acquire(t.Context(), "x", redlock.WithoutRenewal())
		require.NoError(t, err)
		time.Sleep(50 * time.Millisecond)
		var other *redlock.Lease
		heir := locktest.NextHolder(t, a, first, func() {
			require.NoError(t, b.Break(t.Context(), "x", first.Token()))
			other, err = b.Acquire(t.Context(), "x")
			require.NoError(t, err)
			go func() {
				time.Sleep(200 * time.Millisecond)
				_ = other.Release(t.Context())
			}()
		}, redlock.WithoutRenewal())
		if other.Err() == nil && heir.Err() == nil {
			sin = "a lease that Break had ended was handed to a new caller"
		}
		_ = heir.Release(t.Context())
		time.Sleep(200 * time.Millisecond) // for the other's release
		return sin
	})
}

// storyShortCounter: the clocks of two nodes are hours apart, as a long quarantine allows,
// and the first grant's counter is looked for after an hour.
func storyShortCounter(t *testing.T) (sin string) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		mems[0].StepClock(3 * time.Hour)
		opts := []redlock.Option{redlock.WithMaxTTL(24 * time.Hour), redlock.WithTTL(10 * time.Second), redlock.WithFencing()}
		a, b := locktest.OverMem(t, mems, opts...), locktest.OverMem(t, mems, opts...)
		require.NoError(t, a.Init(t.Context()))
		full := errors.New("OOM command not allowed")
		mems[2].Refuse(backend.Acquire, full)
		first := locktest.GrantedFence(t, a)
		synctest.Wait()
		mems[2].Refuse(backend.Acquire, nil)
		time.Sleep(time.Hour + time.Minute)
		mems[0].Refuse(backend.Acquire, full)
		if second := locktest.GrantedFence(t, b); second <= first {
			sin = "a fence fell by two hours"
		}
	})
	return sin
}

func storyExtendsFirst(t *testing.T) string {
	return locktest.Story(t, func(t *testing.T, mems []*memnode.Node, a, _ *redlock.Locker) string {
		lease, err := a.AcquireAll(t.Context(), []string{"x", "y"})
		require.NoError(t, err)
		time.Sleep(5 * time.Second)
		if _, _, ok := mems[0].Get("lock:y"); !ok && lease.Err() == nil {
			return "a lease went on without one of its names"
		}
		return ""
	})
}

// storyAnyGroup: one locks two names of two groups as one lease, another the second
// name by itself.
func storyAnyGroup(t *testing.T) (sin string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := redlock.Shard(locktest.OverMem(t, []*memnode.Node{memnode.New("a", nil)}), locktest.OverMem(t, []*memnode.Node{memnode.New("b", nil)}))
		require.NoError(t, s.Init(t.Context()))
		names := []string{"x"}
		for i := 0; len(names) < 2; i++ {
			if name := fmt.Sprint("y", i); locktest.GroupFor(t, s, name) != locktest.GroupFor(t, s, "x") {
				names = append(names, name)
			}
		}
		both, err := s.AcquireAll(t.Context(), names)
		if err != nil {
			require.ErrorIs(t, err, redlock.ErrConfig)
			return
		}
		one, err := s.TryAcquire(t.Context(), names[1])
		if err == nil && both.Err() == nil && one.Err() == nil {
			sin = "a name had two holders"
		}
	})
	return sin
}
