package redlock

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/marker"
	"github.com/redlock-go/redlock/internal/memnode"
)

// The losses that docs/once.md lists for a job's period: after these it runs twice, or not at all.
func TestOnceLosses(t *testing.T) {
	const key = backend.RunPrefix + "lock:job"
	for name, c := range map[string]struct {
		spoil func(mems []*memnode.Node)
		after time.Duration
		want  error // of the next who comes
	}{
		"nothing":        {func([]*memnode.Node) {}, time.Minute, ErrDone},
		"the next day":   {func([]*memnode.Node) {}, time.Hour + time.Minute, nil},
		"marks deleted":  {func(mems []*memnode.Node) { remove(mems, key) }, time.Minute, nil},
		"clock forward":  {func(mems []*memnode.Node) { mems[0].StepClock(time.Hour); remove(mems[1:], key) }, time.Minute, nil},
		"clock set back": {func(mems []*memnode.Node) { mems[0].StepClock(-time.Hour) }, time.Hour + time.Minute, ErrDone},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := initialised(t, 3)
				l := overMem(t, mems, noLog)
				lease, err := l.TryAcquire(t.Context(), "job", WithOncePer(time.Hour))
				require.NoError(t, err)
				require.NoError(t, lease.Release(t.Context()))
				c.spoil(mems)
				time.Sleep(c.after)
				_, err = l.TryAcquire(t.Context(), "job", WithOncePer(time.Hour))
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

// A run that could not begin uses up the period where the one node that has its mark cannot be told otherwise.
func TestOnceLosesARunThatDidNotBegin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := initialised(t, 3)
		l := overMem(t, mems, noLog)
		refuse := func(err error) {
			mems[0].Refuse(backend.Claim, err)
			mems[1].Refuse(backend.Claim, err)
		}
		refuse(errors.New("busy"))
		p := hourOf(l, "job")
		require.ErrorIs(t, p.Write(t.Context(), p.Mark, p.Length), ErrNoQuorum)
		mems[2].Kill()
		require.ErrorIs(t, p.TakeBack(t.Context(), p.Mark), ErrNoQuorum)
		mems[2].Start()
		refuse(nil)
		time.Sleep(time.Minute)
		_, err := l.TryAcquire(t.Context(), "job", WithOncePer(time.Hour))
		require.ErrorIs(t, err, ErrDone)
	})
}

// beginRun begins a run under a lease, or says why not.
func beginRun(t *testing.T, p *marker.Period, lease *Lease) error {
	t.Helper()
	other, err := p.Begin(t.Context(), lease.Err)
	if other != nil {
		return ErrDone
	}
	return err
}
