package lock_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// The losses that docs/once.md lists for a job's period: after these it runs twice, or not at all.
func TestOnceLosses(t *testing.T) {
	const key = backend.RunPrefix + "lock:job"
	for name, c := range map[string]struct {
		spoil func(mems []*memnode.Node)
		after time.Duration
		want  error // of the next who comes
	}{
		"nothing":        {func([]*memnode.Node) {}, time.Minute, redlock.ErrDone},
		"the next day":   {func([]*memnode.Node) {}, time.Hour + time.Minute, nil},
		"marks deleted":  {func(mems []*memnode.Node) { remove(mems, key) }, time.Minute, nil},
		"clock forward":  {func(mems []*memnode.Node) { mems[0].StepClock(time.Hour); remove(mems[1:], key) }, time.Minute, nil},
		"clock set back": {func(mems []*memnode.Node) { mems[0].StepClock(-time.Hour) }, time.Hour + time.Minute, redlock.ErrDone},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.InitialisedNodes(t, 3)
				l := locktest.OverMem(t, mems, locktest.NoLog)
				lease, err := l.TryAcquire(t.Context(), "job", redlock.WithOncePer(time.Hour))
				require.NoError(t, err)
				require.NoError(t, lease.Release(t.Context()))
				c.spoil(mems)
				time.Sleep(c.after)
				_, err = l.TryAcquire(t.Context(), "job", redlock.WithOncePer(time.Hour))
				require.ErrorIs(t, err, c.want)
			})
		})
	}
}

func remove(mems []*memnode.Node, key string) {
	for _, m := range mems {
		m.Delete(key)
	}
}
