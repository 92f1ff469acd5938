// Package retention gives the time for which responses are kept one meaning in all stores of package httplock.
package retention

import (
	"time"

	"github.com/redlock-go/redlock"
)

// Resolve returns how long a store keeps a response, or 0 for ever. It refuses a time below a second: that is usually a
// number without a unit, and every retry would come too late and repeat the work.
func Resolve(lasting time.Duration) (time.Duration, error) {
	if lasting > 0 && lasting < time.Second {
		return 0, &redlock.ConfigError{
			What: "duration of a store of responses", Value: lasting.String(),
			Rule: "retries would repeat the work if it keeps them for less than a second; pass a duration such as 24*time.Hour",
		}
	}
	return max(lasting, 0), nil
}
