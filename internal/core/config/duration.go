package config

import (
	"fmt"
	"time"

	"github.com/xhit/go-str2duration/v2"
)

// Duration parses a duration of Go that may also have days and weeks, such as 300ms, 1.5d or 1d12h. A day is always
// 24 hours. A number without a unit is an error, except for 0.
func Duration(text string) (time.Duration, error) {
	d, err := str2duration.ParseDuration(text)
	if err != nil { // it names no units, and calls an overflow just invalid
		return 0, fmt.Errorf("%q is not a duration: write a number and its unit (ms, s, m, h, d or w) without spaces, "+
			"as in 300ms, 30m, 1h30m or 1d, and at most 106751d", text)
	}
	return d, nil
}
