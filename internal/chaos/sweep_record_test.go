package chaos

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/sweep"
	"github.com/redlock-go/redlock/internal/chaos/wire"
)

// The times of requests in a hold from the first second to the third.
const (
	inAcquire = 0
	inRenewal = 2 * time.Second
	inRelease = 4 * time.Second
)

// recorded returns a solo run with a hold of so many TTLs, and a request at each time.
func recorded(length float64, times ...time.Duration) soloRun {
	recording := sweep.Recording{Lock: "job", First: time.Second, Last: 3 * time.Second, FirstKey: func(wire.Command) int { return 1 }}
	for _, at := range times {
		recording.Requests = append(recording.Requests, sweep.Request{At: at, Commands: []wire.Command{{at.String(), "job"}}})
	}
	return soloRun{plan: sweep.Find(recording), length: length}
}

func TestSoloRun_IsTrustedIfItIsWholeOrConfirmed(t *testing.T) {
	whole := recorded(1, inAcquire, inRenewal, inRelease)
	withoutRenewal := recorded(0.8, inAcquire, inRelease)
	endedEarly := recorded(0.7, inAcquire, inRenewal, inRelease)
	timedOut := recorded(0.3, inAcquire, inRelease)

	for name, c := range map[string]struct {
		recordings  []soloRun
		best        soloRun
		isDisturbed bool
	}{
		"a whole one":                  {[]soloRun{whole}, whole, false},
		"one without a renewal":        {[]soloRun{withoutRenewal}, withoutRenewal, true},
		"two without a renewal":        {[]soloRun{withoutRenewal, withoutRenewal}, withoutRenewal, false},
		"the second has the renewal":   {[]soloRun{withoutRenewal, whole}, whole, false},
		"a hold that ended early":      {[]soloRun{endedEarly}, endedEarly, true},
		"the first renewal timed out":  {[]soloRun{timedOut, whole}, whole, false},
		"it timed out again and again": {[]soloRun{timedOut, timedOut, timedOut}, timedOut, true},
		"three that differ":            {[]soloRun{timedOut, endedEarly, withoutRenewal}, endedEarly, true},
	} {
		best := bestOf(c.recordings)

		require.InDelta(t, c.best.length, best.length, 0, name)
		require.Equal(t, c.isDisturbed, best.isDisturbed, name)
	}
}
