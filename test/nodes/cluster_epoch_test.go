package nodes_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// A master's epoch rises with every slot that it receives.
func TestBucket_IsNotQuarantinedWhenItsMasterGetsOtherSlots(t *testing.T) {
	for _, client := range []string{"new", "idle", "idle since the last owner"} {
		t.Run(client, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f, name := locktest.NewFakeCluster(3, 3), locktest.NameInBucket(t, 5)
				lock := func(l *redlock.Locker, wait time.Duration) {
					require.NoError(t, l.Do(t.Context(), name, func(context.Context) error { return nil }, redlock.WithWait(wait)))
				}
				first, l := locktest.OverFake(t, f.Votes(1)), locktest.OverFake(t, f.Votes(1))
				require.NoError(t, first.InitForce(t.Context()))
				if client == "idle since the last owner" {
					lock(l, time.Second)
				}
				f.Migrate([]int{5}, 1)
				lock(first, time.Minute)
				if client == "idle" {
					lock(l, time.Second)
				}
				time.Sleep(time.Minute)

				f.Give(f.Those(1), 1, 9)
				lock(l, time.Second)
				synctest.Wait()
				term, _, _ := f.Mems[1].Get(cluster.BucketTags()[5] + backend.TermPrefix + locktest.DefaultPrefix)
				require.True(t, strings.HasPrefix(term, "t1|9|"), "the term %q lacks the raised epoch", term)
			})
		})
	}
}
