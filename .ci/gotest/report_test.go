package main

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"time"
)

// The report turns the events of go test -json into exactly this output, and its summary fails if a package failed or a
// passing test printed a warning.
func TestReport(t *testing.T) {
	const (
		begin = `{"Action":"run","Package":"p","Test":"T"}` + "\n"
		says  = `{"Action":"output","Package":"p","Test":"T","Output":"=== RUN   T\n"}` + "\n"
		fails = `{"Action":"fail","Package":"p","Test":"T","Elapsed":1}` + "\n" + `{"Action":"fail","Package":"p"}` + "\n"
		dies  = `{"Action":"fail","Package":"p"}` + "\n"
		skips = `{"Action":"skip","Package":"p","Test":"T"}` + "\n"
		good  = `{"Action":"pass","Package":"p","Test":"T"}` + "\n"

		oneFailed = "in 0s:\n0 passed, 1 failed, 0 skipped\n"
	)
	other := func(action string) string { return `{"Action":"` + action + `","Package":"p","Test":"U"}` + "\n" }
	output := func(text string) string {
		return `{"Action":"output","Package":"p","Test":"T","Output":"` + text + `\n"}` + "\n"
	}
	for name, c := range map[string]struct {
		events, out, err string
	}{
		"a pass is silent":              {begin + says + output("    a_test.go:1: note") + good, "in 0s:\n1 passed, 0 failed, 0 skipped\n", ""},
		"a package gets a line":         {`{"Action":"pass","Package":"p","Elapsed":1.5}`, "ok  \tp\t1.5s\nin 0s:\n0 passed, 0 failed, 0 skipped\n", ""},
		"a failure is shown":            {begin + says + output("wrong") + fails, "wrong\nin 0s:\n0 passed, 1 failed, 0 skipped\n", "failed in: p"},
		"a crash is named last":         {begin + output("note") + output("panic: x") + output("stack") + dies, "note\npanic: x\nstack\n--- FAIL: panic: x (while running T)\n" + oneFailed, "failed in: p"},
		"so is an early exit":           {begin + says + dies, "--- FAIL: the process ended (while running T)\n" + oneFailed, "failed in: p"},
		"a paused test is no suspect":   {begin + other("run") + other("pause") + dies, "--- FAIL: the process ended (while running T)\n" + oneFailed, "failed in: p"},
		"a crash after a pass is shown": {other("cont") + begin + output("note") + output("--- PASS: T (0s)") + output("SIGSEGV: x") + good + dies, "SIGSEGV: x\n--- FAIL: SIGSEGV: x (while running U)\nin 0s:\n1 passed, 1 failed, 0 skipped\n", "failed in: p"},
		"what does not build is shown":  {`{"Action":"build-output","ImportPath":"p","Output":"no x\n"}` + "\n" + `{"Action":"fail","Package":"p"}`, "no x\nin 0s:\n0 passed, 0 failed, 0 skipped\n", "failed in: p"},
		"a skip says why":               {begin + output("    a_test.go:1: no redis-server") + skips, "left out:\n    1 in p: no redis-server\nin 0s:\n0 passed, 0 failed, 1 skipped\n", ""},
		"what is held back is none":     {begin + output("log: 2026/01/01 WARN x") + good, "in 0s:\n1 passed, 0 failed, 0 skipped\n", ""},
		"a pass that warns is a fault":  {begin + output("2026/01/01 WARN x") + good, "T passed, and printed a warning: give its Locker a logger\n2026/01/01 WARN x\nin 0s:\n1 passed, 0 failed, 0 skipped\n", "failed in: p"},
	} {
		t.Run(name, func(t *testing.T) {
			var out bytes.Buffer
			r := newReport(&out, io.Discard, nil)
			if _, err := r.read(strings.NewReader(c.events)); err != nil {
				t.Fatal(err)
			}
			err := r.summary(time.Millisecond)
			if got := out.String(); got != c.out {
				t.Errorf("printed %q, want %q", got, c.out)
			}
			if (err == nil) != (c.err == "") || err != nil && err.Error() != c.err {
				t.Errorf("error %v, want %q", err, c.err)
			}
		})
	}
}
