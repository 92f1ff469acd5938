package testmain

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"testing"

	"go.uber.org/goleak"
)

// Run is the body of a TestMain. What goes to the default logger meanwhile belongs to
// the cases that the tests play, so it is shown only if one of them fails.
func Run(m *testing.M, options ...goleak.Option) {
	if !flag.Parsed() {
		flag.Parse()
	}
	if _, err := longIsRequested(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	initResolver()
	catchIgnoredSignals()
	var said heldBack
	var log io.Writer = &said
	if flag.Lookup("test.v").Value.String() == "test2json" {
		log = marked{os.Stdout} // whoever reads that knows which test each line belongs to
	}
	slog.SetDefault(slog.New(slog.NewTextHandler(log, nil)))
	goleak.VerifyTestMain(run{m, &said, os.Stderr}, options...)
}

// initResolver makes package net create the channel that all its lookups share. If the first lookup is in a synctest
// bubble, the channel belongs to that bubble, and the next lookup outside it crashes the process.
func initResolver() {
	offline := net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }}
	_, _ = offline.LookupHost(context.Background(), "localhost")
}

// catchIgnoredSignals lets tests signal the programs that they start. Under nohup, or in a script's background, these signals
// are ignored, and a child would inherit that. A signal that this process catches has its default action in a child.
func catchIgnoredSignals() {
	for _, s := range []os.Signal{syscall.SIGHUP, syscall.SIGINT} {
		if signal.Ignored(s) {
			signal.Notify(make(chan os.Signal, 1), s)
		}
	}
}

// held begins the lines of the log in the output of go test -json, which tells them from a warning that nobody caught.
const held = "log: "

// marked puts held before each line.
type marked struct{ out io.Writer }

func (m marked) Write(line []byte) (int, error) {
	if _, err := m.out.Write(append([]byte(held), line...)); err != nil {
		return 0, err
	}
	return len(line), nil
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
