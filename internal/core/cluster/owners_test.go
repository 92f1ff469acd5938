package cluster

import (
	"context"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/locate"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// doubting demands that the nth look-up tells a bucket its owner, after a failure with the owner of the first.
func doubting(t *testing.T, f *Owners, nth int64) {
	t.Helper()
	owner, _, err := f.findOwner(t.Context(), 0, BucketOwner{"a", masterAddr, 1})
	require.NoError(t, err)
	require.Equal(t, nth, owner.Epoch)
}

// servedBy demands that the nth look-up tells a bucket its owner.
func servedBy(t *testing.T, f *Owners, bucket int, nth int64) {
	t.Helper()
	owner, err := f.Owner(bucket)
	if assert.NoError(t, err) {
		assert.Equal(t, nth, owner.Epoch, "bucket %d", bucket)
	}
}

func TestBucketsShareASlowLookUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _ := slowOwners(t)
		began := time.Now()
		var buckets sync.WaitGroup
		for k := range Buckets {
			buckets.Go(func() { servedBy(t, f, k, 1) })
		}
		buckets.Wait()
		require.Equal(t, slowAnswer, time.Since(began))
	})
}

// A view confirms buckets without a new lookup until it is ConfirmEvery old, and names their owners until it is
// ConfirmationTTL old. All lookups use one connection.
func TestARecentViewIsReused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, w := slowOwners(t)
		servedBy(t, f, 0, 1)
		time.Sleep(node.ConfirmEvery - slowAnswer - 1)
		servedBy(t, f, 1, 1)
		require.NoError(t, f.confirm(t.Context(), 1))
		require.EqualValues(t, 1, w.asked.Load())
		time.Sleep(time.Nanosecond)
		servedBy(t, f, 1, 1) // a bucket may still vote by it
		require.NoError(t, f.confirm(t.Context(), 1))
		servedBy(t, f, 1, 2)
		time.Sleep(trust.ConfirmationTTL - node.ConfirmEvery)
		servedBy(t, f, 1, 3)
		require.EqualValues(t, 1, w.dials.Load())
	})
}

func TestASuspectOwnerIsLookedUpAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _ := slowOwners(t)
		servedBy(t, f, 0, 1)
		doubting(t, f, 2)
		doubting(t, f, 2) // that view already shows another owner
	})
}

func TestALookUpThatBeganLongBeforeIsRepeatedForASuspectOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _ := slowOwners(t)
		go f.Owner(1)
		time.Sleep(2 * locate.LookupTTL)
		doubting(t, f, 2)
	})
}

func TestABucketRepeatsTheLookUpAfterAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _ := slowOwners(t)
		go hedge.InTurn(t.Context(), f.lookups, func(ctx context.Context) (bool, error) {
			defer time.Sleep(2 * locate.LookupTTL) // the process stands still
			return true, f.refresh(ctx, time.Now())
		})
		synctest.Wait()
		doubting(t, f, 2)
	})
}

func TestAnotherNameOfAMasterIsNotKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, w := slowOwners(t)
		f.Cluster.Addrs = []string{"redis.test:7000"}
		servedBy(t, f, 0, 1)
		time.Sleep(trust.ConfirmationTTL)
		servedBy(t, f, 0, 2)
		require.Equal(t, []string{masterAddr}, slices.Collect(maps.Keys(f.members)))
		require.EqualValues(t, 2, w.dials.Load(), "one by each name")
		require.EqualValues(t, 1, w.open.Load())
	})
}

// bucketsAtWork joins the Cluster's one vote, and returns the voters of its buckets.
func bucketsAtWork(t *testing.T, f *Owners) []*node.Voter {
	vote := &Vote{Cluster: f.Cluster}
	settings := seal.NewSettings(vote.BucketNames(), seal.Strict, "lock:", time.Second)
	settings.Groups = make([]int, Buckets)
	d := node.NewDeployment(settings)
	c := node.Config{Name: vote.Node(), Deployment: d, Timeout: time.Second, Lag: trust.DeposedFor}
	_, parts := f.Join(vote, c, node.Watcher{OnEvent: func(*node.Voter, node.Event) {}, OnObserved: func() {}})
	t.Cleanup(func() {
		f.Unfollow()
		for _, v := range parts {
			v.Close()
		}
	})
	return parts
}

func TestBucketsShareOneConnectionAndReplaceItTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, w := slowOwners(t)
		buckets := bucketsAtWork(t, f)
		allServeAfter := func(dials int) {
			time.Sleep(time.Second)
			require.EqualValues(t, dials, w.dials.Load())
			for k, v := range buckets {
				require.True(t, v.Serves(), "bucket %d", k)
				require.False(t, f.conns[k].link.isClosing(), "bucket %d", k)
			}
		}
		f.Start()
		allServeAfter(1)
		f.members[masterAddr].disconnect()
		allServeAfter(2)
	})
}

func TestARecentViewIsReusedDuringTheNextLookUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _ := slowOwners(t)
		servedBy(t, f, 0, 1)
		time.Sleep(node.ConfirmEvery)
		var confirming sync.WaitGroup
		confirming.Go(func() { assert.NoError(t, f.confirm(t.Context(), 0)) })
		synctest.Wait()
		servedBy(t, f, 1, 1)
		confirming.Wait()
	})
}
