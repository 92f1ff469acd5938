package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// event is one line of go test -json (go doc test2json).
type event struct {
	Action     string  `json:"Action"`
	Package    string  `json:"Package"`
	ImportPath string  `json:"ImportPath"` // of what does not build
	Test       string  `json:"Test"`
	Output     string  `json:"Output"`
	Elapsed    float64 `json:"Elapsed"`
}

// place is a test of a package, or the package itself.
type place struct{ pkg, test string }

// report gathers what the tests of all modules say.
type report struct {
	out, times io.Writer
	kinds      map[place]kind // of the top-level tests

	mu                      sync.Mutex
	said                    map[place][]string // until it is known whether anyone should see it
	running                 map[place]bool     // the tests that have begun, and neither ended nor paused
	passed, failed, skipped int
	broken                  []string // packages and modules
	omitted                 map[omission]int
	cpu                     map[string]time.Duration // of each package's test program, with its children
}

var (
	// reason is a line of a test's log, without its place.
	reason = regexp.MustCompile(`^ +\S+\.go:\d+: (.+)\n`)
	// verdict is the last line of a test that has not failed.
	verdict = regexp.MustCompile(`^ *--- (PASS|SKIP): `)
	// crash is the first line of what a process prints as it dies.
	crash = regexp.MustCompile(`^(panic|fatal error|SIG[A-Z]+|signal|ThreadSanitizer): `)
)

func newReport(out, times io.Writer, packages []*testPackage) *report {
	r := &report{
		out: out, times: times, kinds: make(map[place]kind),
		said: make(map[place][]string), running: make(map[place]bool), omitted: make(map[omission]int), cpu: make(map[string]time.Duration),
	}
	for _, p := range packages {
		for test, k := range p.tests {
			r.kinds[place{p.name(), test}] = k
		}
	}
	return r
}

// read takes the events of one go test to their end, and says whether a package failed.
func (r *report) read(events io.Reader) (failed bool, err error) {
	lines := bufio.NewReader(events)
	for {
		line, err := lines.ReadString('\n')
		if line != "" {
			failed = r.line(line) || failed
		}
		if errors.Is(err, io.EOF) {
			return failed, nil
		}
		if err != nil {
			return failed, err
		}
	}
}

// line takes an event, and says whether it is the failure of a package.
func (r *report) line(line string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	var e event
	if json.Unmarshal([]byte(line), &e) != nil { // the go command itself, which tells of downloads, too
		if !strings.HasPrefix(line, "go: downloading ") {
			fmt.Fprint(r.out, line)
		}
		return false
	}
	at := place{e.Package, e.Test}
	switch e.Action {
	case "build-output":
		fmt.Fprint(r.out, e.Output)
	case "run", "cont":
		r.running[at] = true
	case "pause":
		delete(r.running, at)
	case "output":
		if !strings.HasPrefix(e.Output, "=== ") {
			r.said[at] = append(r.said[at], e.Output)
		}
	case "pass", "skip", "fail":
		if e.Test != "" {
			fmt.Fprintf(r.times, "%.2f\t%s\t%s\t%s\n", e.Elapsed, e.Action, e.Test, e.Package)
		}
		if e.Test == "" && e.Action == "pass" {
			fmt.Fprintf(r.out, "ok  \t%s\t%.1fs\n", e.Package, e.Elapsed)
		}
		delete(r.running, at)
		r.end(at, e.Action)
		delete(r.said, at)
	}
	return e.Action == "fail" && e.Test == ""
}

// end counts an outcome, and shows what somebody has to see.
func (r *report) end(at place, outcome string) {
	said := r.said[at]
	switch {
	case outcome == "fail" && at.test == "":
		r.broken = append(r.broken, at.pkg)
		r.showFailedPackage(at.pkg)
	case outcome == "fail":
		r.failed++
		fmt.Fprint(r.out, strings.Join(said, ""))
	case at.test == "":
		// A package without tests is skipped, too.
	case outcome == "skip":
		r.skipped++
		r.keepAftermath(at)
		test, _, _ := strings.Cut(at.test, "/")
		r.omitted[omissionOf(at.pkg, r.kinds[place{at.pkg, test}], lastReason(said))]++
	default:
		r.passed++
		r.keepAftermath(at)
		r.stray(at, said)
	}
}

// lastReason returns the first line of the last entry in a test's log, which says why the test was skipped.
func lastReason(said []string) (why string) {
	for _, line := range said {
		if entry := reason.FindStringSubmatch(line); entry != nil {
			why = entry[1]
		}
	}
	return why
}

// keepAftermath gives the package what was printed after a test's verdict. go test -json files that under the test,
// even if it is the crash of another one.
func (r *report) keepAftermath(at place) {
	said, pkg := r.said[at], place{pkg: at.pkg}
	if i := slices.IndexFunc(said, verdict.MatchString); i >= 0 {
		r.said[pkg] = append(r.said[pkg], said[i+1:]...)
	}
}

// showFailedPackage shows what the package said, and its tests that have no end. After a crash it closes with the cause
// and the tests that were running, because a crash prints thousands of lines, and a log is often cut.
func (r *report) showFailedPackage(pkg string) {
	var shown, suspects []string
	for at, said := range r.said {
		if at.pkg == pkg && at.test != "" {
			shown = append(shown, said...)
			delete(r.said, at)
		}
	}
	for at := range r.running {
		if at.pkg == pkg {
			suspects = append(suspects, at.test)
			delete(r.running, at)
		}
	}
	shown = append(shown, r.said[place{pkg: pkg}]...)
	fmt.Fprint(r.out, strings.Join(shown, ""))
	if len(suspects) == 0 {
		return
	}
	slices.Sort(suspects)
	cause := "the process ended"
	if i := slices.IndexFunc(shown, crash.MatchString); i >= 0 {
		cause = strings.TrimSpace(shown[i])
	}
	failure := fmt.Sprintf("%s (while running %s)", cause, strings.Join(suspects, ", "))
	r.failed++
	fmt.Fprintf(r.out, "--- FAIL: %s\n", failure)
	fmt.Fprintf(r.times, "0.00\tfail\t%s\t%s\n", failure, pkg)
}

// stray makes a failure of what a test that passes prints past its log: a warning of the
// product, most often, which nobody would read.
func (r *report) stray(at place, said []string) {
	for _, line := range said {
		if strings.Contains(line, "WARN") && !strings.HasPrefix(line, " ") && !strings.HasPrefix(line, testmain.Held) {
			r.broken = append(r.broken, at.pkg)
			fmt.Fprintf(r.out, "%s passed, and printed a warning: give its Locker a logger\n%s", at.test, line)
			return
		}
	}
}

// charge notes the CPU time of a package's tests.
func (r *report) charge(pkg string, cpu time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cpu[pkg] = cpu
}

// showCPU names the packages that took the most CPU time.
func (r *report) showCPU() {
	const shown = 6
	var most []string
	for _, pkg := range slices.SortedFunc(maps.Keys(r.cpu), func(a, b string) int { return cmp.Compare(r.cpu[b], r.cpu[a]) }) {
		most = append(most, fmt.Sprintf("%s %.0f s", strings.TrimPrefix(pkg, rootPath+"/"), r.cpu[pkg].Seconds()))
	}
	if len(most) > 0 {
		fmt.Fprintf(r.out, "most CPU time: %s\n", strings.Join(most[:min(len(most), shown)], ", "))
	}
}

// problem is a module or a package whose tests could not be run to their end.
func (r *report) problem(where string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.broken = append(r.broken, fmt.Sprintf("%s (%v)", where, err))
}

// summary closes with a line that counts, and fails if anything did.
func (r *report) summary(took time.Duration, neverBegun ...omission) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.showCPU()
	for _, group := range neverBegun {
		r.omitted[group] = 0
	}
	showOmissions(r.out, r.omitted)
	fmt.Fprintf(r.out, "in %v:\n%d passed, %d failed, %d skipped\n", took.Round(time.Second), r.passed, r.failed, r.skipped)
	if len(r.broken) == 0 {
		return nil
	}
	slices.Sort(r.broken)
	return fmt.Errorf("failed in: %s", strings.Join(slices.Compact(r.broken), ", "))
}

// requirePass fails for a run in which every test was skipped.
func (r *report) requirePass() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.passed == 0 {
		return errors.New("no test has passed, so nothing was checked")
	}
	return nil
}
