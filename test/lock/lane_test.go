package lock_test

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// pipelines says how many connections a Locker has, and how many goroutines for them.
func pipelines(l *redlock.Locker) (open, started int) {
	for _, v := range locktest.NodesOf(l).Voters {
		v.Mu.Lock()
		for _, r := range v.Pipelines {
			if r.Conn != nil {
				open++
			}
			if r.Started {
				started++
			}
		}
		v.Mu.Unlock()
	}
	return open, started
}

// Connections that many callers at once were worth go when the callers have gone.
func TestLanesGoWithTheNeed(t *testing.T) {
	for name, trouble := range map[string]func(hang, resume func()){
		"far nodes": func(_, _ func()) {},
		"nodes that hung for a second": func(hang, resume func()) {
			hang()
			time.AfterFunc(time.Second, resume)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.MemNodes(3)
				var nodes []redlock.Node
				for _, m := range mems {
					nodes = append(nodes, redlock.NodeOver(locktest.FarDialer{Dialer: m.Dialer(), Trip: func() time.Duration { return time.Millisecond }}))
				}
				l, err := redlock.New(nodes)
				require.NoError(t, err)
				defer func() { require.NoError(t, l.Close()) }()
				require.NoError(t, l.Init(t.Context()))
				crowd := func(round int) {
					var all sync.WaitGroup
					for i := range 200 {
						all.Go(func() {
							lease, err := l.Acquire(t.Context(), fmt.Sprint(round, "/", i))
							require.NoError(t, err)
							require.NoError(t, lease.Release(t.Context()))
						})
					}
					all.Wait()
				}
				crowd(0)
				trouble(func() { mems[0].Hang(); mems[1].Hang() }, func() { mems[0].Resume(); mems[1].Resume() })
				crowd(1)
				open, started := pipelines(l)
				require.Greater(t, open, 2*len(mems))
				require.Greater(t, started, 2*len(mems))
				time.Sleep(3 * node.IdleLife)
				open, started = pipelines(l)
				require.Equal(t, len(mems), open)
				require.Equal(t, len(mems), started)
				crowd(2)
			})
		})
	}
}
