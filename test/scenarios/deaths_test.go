package scenarios

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// Each death of a node is told once, and so is each return, whether the Locker is busy or
// has nothing to do: REDLOCK_TEST_DEATHS=200 go test -run TestOBS03_EveryDeath ./test/scenarios plays more of them.
func TestOBS03_EveryDeathIsToldOnce(t *testing.T) {
	testmain.Long(t)
	deaths, err := strconv.Atoi(os.Getenv("REDLOCK_TEST_DEATHS"))
	if err != nil {
		deaths = 10
	}
	for name, callers := range map[string]int{"a caller now and then": 0, "callers in a tight loop": 16} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			servers := realServers(t)
			var downs, ups [3]atomic.Int32
			which := func(e redlock.NodeEvent) int {
				for i, s := range servers {
					if s.Addr() == e.Node {
						return i
					}
				}
				panic(e.Node)
			}
			l := overReal(t, servers, redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second), redlock.WithNodeTimeout(time.Second),
				redlock.WithHooks(redlock.Hooks{
					NodeDown: func(e redlock.NodeEvent) { downs[which(e)].Add(1) }, NodeUp: func(e redlock.NodeEvent) { ups[which(e)].Add(1) },
				}))
			require.NoError(t, l.Init(t.Context()))
			ctx, stop := context.WithCancel(t.Context())
			var work sync.WaitGroup
			defer work.Wait()
			defer stop()
			for i := range max(callers, 1) {
				work.Go(func() {
					for n := 0; ctx.Err() == nil; n++ {
						_ = l.Do(ctx, fmt.Sprint(i, "/", n), func(context.Context) error { return nil }) // in quarantines it waits
						if callers == 0 {
							select {
							case <-time.After(50 * time.Millisecond):
							case <-ctx.Done():
							}
						}
					}
				})
			}
			for death := range deaths {
				i := death % 3
				before := [2]int32{downs[i].Load(), ups[i].Load()}
				told := func() [2]int32 { return [2]int32{downs[i].Load() - before[0], ups[i].Load() - before[1]} }
				servers[i].Kill()
				require.Eventually(t, func() bool { return told()[0] > 0 }, 20*time.Second, time.Millisecond, "death %d was told to nobody", death)
				require.NoError(t, servers[i].Restart(t.Context(), true))
				require.Eventually(t, func() bool { return told()[1] > 0 }, 20*time.Second, time.Millisecond, "return %d was told to nobody", death)
				require.Equal(t, [2]int32{1, 1}, told(), "death %d", death)
			}
			for i := range servers {
				require.Equal(t, []int32{int32((deaths + 2 - i) / 3), int32((deaths + 2 - i) / 3)}, []int32{downs[i].Load(), ups[i].Load()}, "node %d", i)
			}
		})
	}
}
