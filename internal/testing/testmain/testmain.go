package testmain

import (
	"flag"
	"io"
	"log/slog"
	"os"
	"runtime/debug"
	"slices"
	"sync"
	"testing"

	"go.uber.org/goleak"
)

// Run is the body of a TestMain. What goes to the default logger meanwhile belongs to
// the cases that the tests play, so it is shown only if one of them fails.
func Run(m *testing.M, options ...goleak.Option) {
	if !flag.Parsed() {
		flag.Parse()
	}
	var said heldBack
	var log io.Writer = &said
	if flag.Lookup("test.v").Value.String() == "test2json" {
		log = marked{os.Stdout} // whoever reads that knows which test each line belongs to
	}
	slog.SetDefault(slog.New(slog.NewTextHandler(log, nil)))
	goleak.VerifyTestMain(run{m, &said, os.Stderr}, options...)
}

// Held begins the lines of the log in the output of go test -json, for its reader to hold back.
const Held = "log: "

// marked puts Held before each line.
type marked struct{ out io.Writer }

func (m marked) Write(line []byte) (int, error) {
	if _, err := m.out.Write(append([]byte(Held), line...)); err != nil {
		return 0, err
	}
	return len(line), nil
}

// Long skips a test that make test has no time for, which make test-all runs.
func Long(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("long: make test-all runs it")
	}
}

// Plainly marks, in the output of go test -json, what is to run without the race detector.
const Plainly = "plainly"

// Plain has a test of make test-all run without the race detector, which slows it down tenfold and
// has nothing to find where each run has one goroutine, as in the simulator. make test has its part with it.
// Such a test gets the time that others leave, so it must not depend on a real clock.
func Plain(t testing.TB) {
	t.Helper()
	if !testing.Short() && Race() {
		t.Attr(Plainly, "")
		t.Skip("long: make test-all runs it without the race detector")
	}
}

// Race says that this program was built with the race detector.
func Race() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// Shortened marks, in the output of go test -json, what make test does a part of.
const Shortened = "shortened"

// Short says that make test runs, which has time for a part of this test.
func Short(t testing.TB) bool {
	t.Helper()
	if testing.Short() {
		t.Attr(Shortened, "make test-all does all of it")
	}
	return testing.Short()
}

// Share is how many of a test's n rounds make test has time for: one in ten, and one at least.
func Share(t testing.TB, n int) int {
	t.Helper()
	if Short(t) {
		return max(n/10, 1)
	}
	return n
}

// run is a run whose log waits for its outcome.
type run struct {
	tests goleak.TestingM
	said  *heldBack
	out   io.Writer
}

func (r run) Run() int {
	code := r.tests.Run()
	if code != 0 {
		r.said.show(r.out)
	}
	return code
}

// heldBackSize is how much of a log is kept: its end explains a failure.
const heldBackSize = 64 << 10

// heldBack keeps the last lines that were written to it.
type heldBack struct {
	mu    sync.Mutex
	lines [][]byte
	size  int
}

func (h *heldBack) Write(line []byte) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lines = append(h.lines, append([]byte(nil), line...))
	for h.size += len(line); h.size > heldBackSize && len(h.lines) > 1; h.lines = h.lines[1:] {
		h.size -= len(h.lines[0])
	}
	return len(line), nil
}

func (h *heldBack) show(out io.Writer) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, line := range h.lines {
		_, _ = out.Write(line)
	}
}
