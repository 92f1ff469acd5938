// Package retention gives the time for which responses are kept one meaning in all stores of package httplock.
package retention

import (
	"log/slog"
	"time"
)

// Resolve returns how long a store keeps a response: 0 for ever, or else at least a millisecond, the unit of Redis.
// It warns of a time below a second, since that is usually a number without a unit, and no retry comes so soon.
func Resolve(lasting time.Duration) time.Duration {
	if lasting <= 0 {
		return 0
	}

	if lasting < time.Second {
		slog.Warn("redlock: a store of answers keeps them for less than a second, so retries will repeat the work: "+
			"pass a duration such as 24*time.Hour", "lasting", lasting)
	}
	return max(lasting, time.Millisecond)
}
