package testmain

import (
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
)

// SizeVariable asks for more than the quick tests: "long" or "soak". It is no flag, because go test
// would hand that to packages that do not know it.
const SizeVariable = "TEST_SIZE"

// size is how much time the tests may take.
type size int

const (
	quick size = iota // go test, make test
	long              // make test-all, the gate
	soak              // make soak
)

// requestedSize reads SizeVariable. Without it, -run is a request too: whoever names a test wants it to run,
// and would read a skip as a pass.
func requestedSize() (size, error) {
	text := os.Getenv(SizeVariable)
	if text == "" && flag.Lookup("test.run").Value.String() != "" {
		return long, nil
	}
	switch text {
	case "", "quick":
		return quick, nil
	case "long":
		return long, nil
	case "soak":
		return soak, nil
	}
	return quick, fmt.Errorf("%s=%q: use quick, long or soak", SizeVariable, text)
}

// deferred has the names of the tests that Plain has left to a run without the race detector.
var deferred sync.Map

func sizeOf(tb testing.TB) size {
	tb.Helper()
	asked, err := requestedSize()
	if err != nil {
		tb.Fatal(err)
	}
	test, _, _ := strings.Cut(tb.Name(), "/")
	if _, later := deferred.Load(test); later || testing.Short() {
		return quick
	}
	return asked
}

// LongReason is what a test says when Long skips it.
const LongReason = "long: run it with -run, " + SizeVariable + "=long or make test-all"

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

// Soak reports whether the test has time for what is too long for the gate.
func Soak(tb testing.TB) bool {
	tb.Helper()
	return sizeOf(tb) == soak
}

// Share is how many of a long test's n rounds to play: a tenth in the quick tests, and five times as many in a soak.
func Share(tb testing.TB, n int) int {
	tb.Helper()
	return [...]int{quick: max(n/10, 1), long: n, soak: 5 * n}[sizeOf(tb)]
}

// Plainly marks, in the output of go test -json, a test that is to run again without the race detector.
const Plainly = "plainly"

// Plain limits a top-level test to its quick part under the race detector, which slows a simulation down tenfold.
// make test-all then runs all of it without the detector, in the time that other tests leave, so it must
// not depend on a real clock. Call it before Long.
func Plain(tb testing.TB) {
	tb.Helper()
	if Race() && !Short(tb) {
		tb.Attr(Plainly, "")
		deferred.Store(tb.Name(), true)
	}
}

// Race reports whether this program was built with the race detector.
func Race() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// BuildFlags returns the variable with which go builds as this test was built, and so finds the dependencies compiled.
// RACEFLAGS comes from the Makefile.
func BuildFlags() string {
	flags := "GOFLAGS=" + os.Getenv("GOFLAGS")
	if Race() {
		flags += " -race " + os.Getenv("RACEFLAGS")
	}
	return flags
}
