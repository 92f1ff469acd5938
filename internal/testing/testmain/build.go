package testmain

import (
	"os"
	"runtime/debug"
	"slices"
)

// Race reports whether this program was built with the race detector.
func Race() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// BuildFlags returns the variable with which go builds as this test was built, and so finds the dependencies compiled.
// TEST_BUILDFLAGS comes from the Makefile.
func BuildFlags() string {
	flags := "GOFLAGS=" + os.Getenv("GOFLAGS") + " " + os.Getenv("TEST_BUILDFLAGS")
	if Race() {
		flags += " -race"
	}
	return flags
}
