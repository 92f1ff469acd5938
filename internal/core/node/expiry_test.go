package node

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// runningClock shows the time since it began.
type runningClock struct {
	stillClock
	began time.Time
}

func (c runningClock) Instant() (mono, boot, wall time.Duration) {
	d := time.Since(c.began)
	return d, d, d
}

func TestAnIdleVoterForgetsExpiredReleases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := undrivenBuckets(t, 1)[0]
		v.clock = runningClock{began: time.Now()}
		for _, ttl := range []time.Duration{3 * time.Hour, time.Hour, 2 * time.Hour} {
			rememberIn(v, sentRelease(ttl.String(), ttl))
		}

		time.Sleep(time.Minute)
		for left := 3; left >= 0; left-- {
			require.EqualValues(t, left, v.partOf.usage.released.Load())
			time.Sleep(time.Hour)
		}
	})
}

func TestAnOwedDeleteExpiresOnlyAfterAReply(t *testing.T) {
	r := newRig(t, trust.Address, near)
	owedAfter := func(d time.Duration) int {
		r.now += d
		r.p.dropExpired(r.at())
		require.Len(t, r.p.owed.list, len(r.p.owed.of))
		return len(r.p.owed.of)
	}
	r.p.oweRelease(sentRelease("unsent", 0))
	require.Equal(t, 1, owedAfter(time.Hour))

	r.mem.Refuse(backend.Release, io.ErrNoProgress)
	r.submit(sentRelease("short", 0), sentRelease("long", r.now+time.Hour))
	r.sends()
	r.reply()
	require.Equal(t, 3, owedAfter(time.Minute))
	require.Equal(t, 1, owedAfter(time.Minute))
	require.Zero(t, owedAfter(time.Hour))
}
