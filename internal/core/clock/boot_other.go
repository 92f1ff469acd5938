//go:build !linux

package clock

import "time"

// bootTime has no portable form elsewhere; the wall clock has to show a suspend.
func bootTime(mono time.Duration) time.Duration { return mono }

// realTime matters only beside a clock that bootTime would read.
func realTime() time.Time { return time.Now() }
