package cluster

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
)

func TestABucketsCloseLeavesTheConnectionToTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, w := slowOwners(t)
		buckets := bucketsAtWork(t, f)
		var conns [2]backend.Conn
		for k := range conns {
			var err error
			conns[k], err = buckets[k].Dialer().Dial(t.Context(), time.Second)
			require.NoError(t, err)
		}
		conns[0].Close()
		conns[0].Close()
		f.closeUnused(nil)
		calls := readTypeOf("a")
		replies := make([]backend.Reply, 1)
		require.NoError(t, backend.Do(conns[1], calls, replies))
		require.Equal(t, BucketTags()[1]+"a", replies[0].Value)
		require.Equal(t, readTypeOf("a"), calls, "a call that is sent again gets its tag once")

		conns[1].Close()
		f.closeUnused(nil)
		require.Zero(t, w.open.Load())
	})
}

// A Voter that is closed during its connection check relies on this promise of backend.Conn.
func TestABucketsCloseEndsItsReceive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, w := slowOwners(t)
		conn, err := bucketsAtWork(t, f)[0].Dialer().Dial(t.Context(), time.Second)
		require.NoError(t, err)
		w.hangs.Store(true)
		time.AfterFunc(time.Millisecond, conn.Close)
		began := time.Now()
		require.Error(t, backend.Do(conn, readTypeOf("a"), make([]backend.Reply, 1)))
		require.Equal(t, time.Millisecond, time.Since(began))
	})
}

// Close of a Locker does not wait for the connection check of a master that hangs.
func TestABucketsDialIsAborted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, w := slowOwners(t)
		d := bucketsAtWork(t, f)[0].Dialer()
		servedBy(t, f, 0, 1)
		f.closeUnused(nil)
		w.hangs.Store(true)
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Millisecond, func() {
			f.Unfollow()
			cancel()
		})
		began := time.Now()
		_, err := d.Dial(ctx, time.Second)
		require.Error(t, err)
		require.Equal(t, time.Millisecond, time.Since(began))
	})
}
