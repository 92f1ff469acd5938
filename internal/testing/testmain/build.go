package testmain

import (
	"os"
	"runtime/debug"
	"slices"
)

// BuildFlags returns the variable with which go builds as this test was built, and so finds the dependencies compiled.
func BuildFlags() string {
	flags := "GOFLAGS=" + os.Getenv("GOFLAGS")
	info, ok := debug.ReadBuildInfo()
	if ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		flags += " -race"
	}
	return flags
}
