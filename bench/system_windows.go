package main

import (
	"time"

	"golang.org/x/sys/windows"
)

func now() stamp { return stamp(time.Now().UnixNano()) }

func cpuTime() time.Duration {
	var created, exited, kernel, user windows.Filetime
	if err := windows.GetProcessTimes(windows.CurrentProcess(), &created, &exited, &kernel, &user); err != nil {
		return 0
	}
	return spanOf(kernel) + spanOf(user)
}

// spanOf converts a count of 100 ns.
func spanOf(t windows.Filetime) time.Duration {
	return (time.Duration(t.HighDateTime)<<32 | time.Duration(t.LowDateTime)) * 100
}
