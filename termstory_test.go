package redlock

import (
	"cmp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/memnode"
)

// storyOldTerm is hazard H11 in a master that is back: it was frozen or cut off, and
// another one granted meanwhile. It did not restart, so its replid is what it was. The
// clocks of its sentinels were set since, so that the times that they tell are no help.
func storyOldTerm(t *testing.T) (sin string) {
	synctest.Test(t, func(t *testing.T) {
		mems, held := twoMasters(t, nil)
		back := newFakeGroup(mems).names(0, 3)
		if sin = double(t, overGroup(t, back), held); sin != "" {
			return
		}
		time.Sleep(seal.Quarantine(time.Second) + node.DeposedFor + time.Second)
		lease, err := overGroup(t, back).TryAcquire(t.Context(), "x")
		require.NoError(t, err, "after a quarantine it votes")
		require.NoError(t, lease.Release(t.Context()))
	})
	return cmp.Or(sin, slotBack(t), slotBack(t, backend.TermPrefix+usualPrefix))
}

// asVersion1 leaves a seal as clients before version 2 of the format write it.
func asVersion1(n *memnode.Node, tag string) {
	n.Delete(tag + backend.TermPrefix + usualPrefix)
	text, _, _ := n.Get(tag + "redlock:seal:" + usualPrefix)
	n.Put(tag+"redlock:seal:"+usualPrefix, strings.Replace(text, "|+", "|", 1), 0)
}

// slotBack is the same in a Cluster: a slot was moved away and is back, and in between its
// master was replaced by a copy that had the seal and not the lock, and perhaps not the term.
func slotBack(t *testing.T, lost ...string) (sin string) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(3, 3)
		require.NoError(t, overFake(t, f.votes(1)).Init(t.Context()))
		name := nameInBucket(t, 5)
		held, err := overFake(t, f.votes(1)).Acquire(t.Context(), name, WithoutRenewal())
		require.NoError(t, err)
		for _, key := range append(lost, "lock:"+name) {
			f.mems[0].Delete(cluster.BucketTags()[5] + key)
		}
		f.give([]int{5}, 0, 9)
		second, err := overFake(t, f.votes(1)).TryAcquire(t.Context(), name)
		if err == nil && held.Err() == nil {
			sin = "a bucket that came back gave away what it had lost elsewhere"
			_ = second.Release(t.Context())
		}
		_ = held.Release(t.Context())
	})
	return sin
}

// storyNamedAnew: the sentinels know nothing of the failover any more. They were told to
// monitor the old master anew, or restored from a time before.
func storyNamedAnew(t *testing.T) (sin string) {
	for _, running := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			mems, held := twoMasters(t, nil)
			f := newFakeGroup(mems).names(1, 2)
			l := overGroup(t, f)
			if running {
				_, err := l.TryAcquire(t.Context(), "x")
				require.ErrorIs(t, err, ErrHeld)
			}
			f.names(0, 1).now()
			time.Sleep(1500 * time.Millisecond)
			if again := double(t, l, held); again != "" {
				sin = again
				return
			}
			time.Sleep(seal.Quarantine(time.Second) + node.DeposedFor)
			lease, err := l.TryAcquire(t.Context(), "x")
			require.NoError(t, err, "and no process needs a restart")
			require.NoError(t, lease.Release(t.Context()))
		})
	}
	return sin
}

// Sentinels that restart, all at once, cost nothing where somebody is at work: whoever
// has followed the master knows that it is the same, and writes that down for others.
func TestSentinelsThatRestartCostNothing(t *testing.T) {
	for _, epoch := range []int64{0, 7} { // they kept their data, or were made anew
		synctest.Test(t, func(t *testing.T) {
			mems := memNodes(1)
			f := newFakeGroup(mems).names(0, 7)
			l := overGroup(t, f)
			require.NoError(t, l.Init(t.Context()))
			lease, err := l.Acquire(t.Context(), "x")
			require.NoError(t, err)
			time.Sleep(time.Minute)
			f.names(0, epoch).now()
			time.Sleep(2 * time.Second)
			require.NoError(t, lease.Err())
			second, err := l.TryAcquire(t.Context(), "y")
			require.NoError(t, err)
			require.NoError(t, second.Release(t.Context()))
			synctest.Wait()
			third, err := overGroup(t, f).TryAcquire(t.Context(), "y")
			require.NoError(t, err, "a new process")
			require.NoError(t, third.Release(t.Context()))
			require.NoError(t, lease.Release(t.Context()))
		})
	}
}

// A group that is sealed right after its sentinels were started votes at once.
func TestANewGroupVotesAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeGroup([]*memnode.Node{memNodes(1)[0]}).names(0, 0).now()
		time.Sleep(time.Second)
		require.NoError(t, overGroup(t, f).Init(t.Context()))
		lease, err := overGroup(t, f).TryAcquire(t.Context(), "x")
		require.NoError(t, err)
		require.NoError(t, lease.Release(t.Context()))
	})
}

// A master that is back is sealed anew once the others were asked whether the list is still
// in force, so they have to be asked. It cannot vouch for that itself.
func TestAnOldMasterWantsTheOthersAsked(t *testing.T) {
	w := node.NewDeployment([]string{"a", "b"}, seal.Strict, "lock:", time.Second)
	w.Wanted.Store(true)
	n, other := node.NewState(0, "a", 0, w, time.Second), node.NewState(1, "b", 0, w, time.Second)
	other.Shows(seal.Ours, false, false)
	n.Lag, n.Asked = node.DeposedFor, time.Minute
	n.Owned(3, false, clock.Moment{})
	text := n.SealOf(n.Spec(), 0, "replid")
	r := backend.Reply{Code: backend.OK, Master: true, Replid: "replid", Seal: text, Term: node.TermFormat + "|2|0|" + text}
	require.True(t, n.Assess(&r, clock.Moment{}).Quarantined)
	require.True(t, w.LooksAt(1), "nobody would ask the other one")
	require.False(t, w.MaySeal())
	other.Silent(clock.Instant{Mono: 2 * time.Minute})
	require.False(t, w.MaySeal(), "the old master does not know whether its list was replaced")
	other.Asked = 3 * time.Minute
	other.Shows(seal.Ours, false, false)
	require.True(t, w.MaySeal())
}
