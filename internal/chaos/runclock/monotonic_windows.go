package runclock

import (
	"errors"
	"time"
)

var errNoClock = errors.New("chaos needs signals and a clock that Windows does not have; run it on Linux or macOS")

// Monotonic fails on Windows, so that no run begins there.
func Monotonic() (time.Duration, error) { return 0, errNoClock }
