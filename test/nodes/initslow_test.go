package nodes_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// Init needs every node, and asks one again that had a slow moment; one that stays
// silent ends it in a bounded time, with nothing written anywhere.
func TestInitAsksASlowNodeAgain(t *testing.T) {
	for name, c := range map[string]struct {
		hangs time.Duration
		fails bool
	}{
		"slow":   {hangs: 600 * time.Millisecond},
		"silent": {hangs: time.Hour, fails: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.MemNodes(3)
				l := locktest.OverMem(t, mems, redlock.WithNodeTimeout(200*time.Millisecond))
				mems[2].Hang()
				stop := time.AfterFunc(c.hangs, mems[2].Resume).Stop
				defer stop()
				begin := time.Now()
				err := l.Init(t.Context())
				if !c.fails {
					require.NoError(t, err)
					return
				}
				require.ErrorAs(t, err, new(*redlock.QuorumError))
				require.ErrorContains(t, err, "needs every node to answer")
				require.LessOrEqual(t, time.Since(begin), nodeset.HandPatience+2*200*time.Millisecond)
				for _, m := range mems {
					seal, _, _ := m.Get(locktest.NodesOf(l).Deployment.SealKey)
					require.Empty(t, seal, "%s was sealed", m)
				}
				mems[2].Resume()
			})
		})
	}
}
