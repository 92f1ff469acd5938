package lock_test

import (
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// More renewals are due together than the pipelines carry within a node timeout: they wait
// in line, and are not given up and sent again, which would lengthen it until all are lost.
func TestRenewalsThatAreDueTogether(t *testing.T) {
	testmain.Long(t)
	synctest.Test(t, func(t *testing.T) {
		const leases, ttl = 5000, 2 * time.Second // a node timeout of 200 ms
		mems := locktest.MemNodes(3)
		var renewed, failed, lost atomic.Int32
		l := locktest.OverMem(t, mems, redlock.WithTTL(ttl), redlock.WithHooks(redlock.Hooks{
			Renewed: func(e redlock.RenewEvent) {
				if e.Err != nil {
					failed.Add(1)
				}
				renewed.Add(1)
			},
			Lost: func(redlock.LostEvent) { lost.Add(1) },
		}))
		for _, n := range mems {
			n.Delay(time.Millisecond) // far enough away for eight pipelines
		}
		require.NoError(t, l.Init(t.Context()))
		held := make([]*redlock.Lease, leases)
		var wg sync.WaitGroup
		for i := range held {
			wg.Go(func() {
				lease, err := l.Acquire(t.Context(), fmt.Sprint("x", i))
				assert.NoError(t, err)
				held[i] = lease
			})
		}
		wg.Wait()
		for _, n := range mems {
			n.Delay(90 * time.Millisecond) // three batches, as some pipelines need, take longer than a node timeout
		}
		time.Sleep(2 * ttl)
		require.Zero(t, lost.Load())
		require.Zero(t, failed.Load())
		require.Greater(t, renewed.Load(), int32(2*leases))
		runtime.KeepAlive(held)
	})
}
