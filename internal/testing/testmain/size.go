package testmain

import (
	"fmt"
	"os"
	"testing"
)

// This file decides how much of a test runs. There are two levels, quick and long.
//
// Only a top-level test calls these functions, in its own body: .ci/part finds the long tests by those calls.

// sizeVariable is no flag, because go test would hand that to packages that do not know it.
const sizeVariable = "TEST_SIZE"

// longIsRequested reads sizeVariable.
func longIsRequested() (bool, error) {
	switch text := os.Getenv(sizeVariable); text {
	case "", "quick":
		return false, nil
	case "long":
		return true, nil
	default:
		return false, fmt.Errorf("%s=%q: use quick or long", sizeVariable, text)
	}
}

// Short reports whether the test has time for its quick part only.
func Short(tb testing.TB) bool {
	tb.Helper()
	long, err := longIsRequested()
	if err != nil {
		tb.Fatal(err)
	}
	return !long || testing.Short()
}

// Long skips a test unless long tests were requested.
func Long(tb testing.TB) {
	tb.Helper()
	if Short(tb) {
		tb.Skip("long: set " + sizeVariable + "=long")
	}
}

// Share returns how many of a long test's n rounds to play: a tenth in the quick tests.
func Share(tb testing.TB, n int) int {
	tb.Helper()
	if Short(tb) {
		return max(n/10, 1)
	}
	return n
}

// FirstOrAll returns the first case in the quick tests, and all of them in the long ones.
func FirstOrAll[T any](tb testing.TB, cases ...T) []T {
	tb.Helper()
	if Short(tb) {
		return cases[:1]
	}
	return cases
}
