package redlock

import "time"

// The library's documented defaults and limits. They are written out here, so that a test notices a change.
const (
	usualPrefix        = "lock:"
	usualTTL           = 10 * time.Second
	usualQueueCapacity = 10_000
)
