//go:build !linux

package clock

import "time"

// bootTime returns mono, since there is no portable boot clock. Only the wall clock can then reveal a suspend.
func bootTime(mono time.Duration) time.Duration { return mono }

// realTime returns time.Now. Detecting a fake clock matters only on systems where bootTime reads a real one.
func realTime() time.Time { return time.Now() }
