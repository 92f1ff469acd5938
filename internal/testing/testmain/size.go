package testmain

import (
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"testing"
)

// SizeVariable asks for more than the quick tests: "long", "release" or "soak". It is no flag, because go test
// would hand that to packages that do not know it.
const SizeVariable = "TEST_SIZE"

// size is how much time the tests may take.
type size int

const (
	quick   size = iota // go test, make test
	long                // the gate
	release             // make release-check: also every older release, and the slowest cases of a table
	soak                // with SOAK=1: the same with more rounds
)

// requestedSize reads SizeVariable. Without it, -run is a request too: whoever names a test wants it to run,
// and would read a skip as a pass.
func requestedSize() (size, error) {
	if isNamed() {
		return long, nil
	}
	text := os.Getenv(SizeVariable)
	switch text {
	case "", "quick":
		return quick, nil
	case "long":
		return long, nil
	case "release":
		return release, nil
	case "soak":
		return soak, nil
	}
	return quick, fmt.Errorf("%s=%q: use quick, long, release or soak", SizeVariable, text)
}

// isNamed reports whether only -run says what is to run.
func isNamed() bool {
	return os.Getenv(SizeVariable) == "" && flag.Lookup("test.run").Value.String() != ""
}

func sizeOf(tb testing.TB) size {
	tb.Helper()
	asked, err := requestedSize()
	if err != nil {
		tb.Fatal(err)
	}
	if testing.Short() {
		return quick
	}
	return asked
}

// LongReason is what a test says when Long skips it.
const LongReason = "long: name it with -run, or set " + SizeVariable + "=long"

// Long skips a test unless long tests were requested.
func Long(tb testing.TB) {
	tb.Helper()
	if Short(tb) {
		tb.Skip(LongReason)
	}
}

// Short reports whether the test has time for its quick part only.
func Short(tb testing.TB) bool {
	tb.Helper()
	return sizeOf(tb) == quick
}

// Release reports whether the test has time for the cases that the gate leaves to the release check.
func Release(tb testing.TB) bool {
	tb.Helper()
	return sizeOf(tb) >= release
}

// ReleaseReason is what a test says when ReleaseOnly skips it.
const ReleaseReason = "too long for the gate: name it with -run, or set " + SizeVariable + "=release"

// ReleaseOnly is Long for a test or case that the gate leaves to the release check.
func ReleaseOnly(tb testing.TB) {
	tb.Helper()
	wanted := Release(tb) || isNamed()
	if !wanted || Short(tb) {
		tb.Skip(ReleaseReason)
	}
}

// Soak reports whether the test may run in its largest size. It decides only how large a case is, and never whether
// the case runs: the release check would miss that case.
func Soak(tb testing.TB) bool {
	tb.Helper()
	return sizeOf(tb) == soak
}

// Share is how many of a long test's n rounds to play: a tenth in the quick tests, and five times as many in a soak.
func Share(tb testing.TB, n int) int {
	tb.Helper()
	return [...]int{quick: max(n/10, 1), long: n, release: n, soak: 5 * n}[sizeOf(tb)]
}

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
