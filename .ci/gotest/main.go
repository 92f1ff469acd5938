// Command gotest runs the tests of every module of this repository, and prints what
// failed, what was skipped for want of something, and a summary. Arguments are handed to go test:
//
//	go run ./.ci/gotest -race -short
//
// GOTEST_TIMES names a file to which the time of each test is appended. -passed=FILE, before other
// arguments, names such a file of an earlier run, and leaves out what passed there.
//
// What asks for it (testmain.Plain) runs without the race detector, in the time that the
// other tests leave.
package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"
)

func main() {
	modules, err := findModules(".")
	if err == nil {
		flags := os.Args[1:]
		var left map[string]bool
		if len(flags) > 0 && strings.HasPrefix(flags[0], "-passed=") {
			flags[0], left, err = skipPassed(strings.TrimPrefix(flags[0], "-passed="))
		}
		if err == nil {
			err = testAll(modules, flags, left)
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// findModules lists the folders below root that have a go.mod, the root's own first.
func findModules(root string) (modules []string, err error) {
	err = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && path != root && (strings.HasPrefix(entry.Name(), ".") || entry.Name() == "testdata"):
			return filepath.SkipDir
		case entry.Name() == "go.mod":
			modules = append(modules, filepath.Dir(path))
		}
		return nil
	})
	slices.Sort(modules)
	return modules, err
}

// job is one go test command.
type job struct {
	module   string
	packages []string
}

// jobsAtOnce lets one job compile, or work, while another waits for its servers.
const jobsAtOnce = 2

// slowestModule begins first, or it would run on alone when all others have ended.
const slowestModule = "chaos_test"

// planJobs returns the jobs in the order in which they begin: for the packages in left, or for all if that is nil.
// Short tests take turns on the cores, so a module is one job. Long tests make loads of their own and time
// failovers, so each package is one.
func planJobs(modules []string, left map[string]bool, short bool) (jobs []job, err error) {
	for _, module := range modules {
		if short && left == nil {
			jobs = append(jobs, job{module, []string{"./..."}}) // which also compiles what has no tests
			continue
		}
		out, err := exec.Command("go", "-C", module, "list", "-e", "-f", "{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}", "./...").Output()
		if err != nil {
			return nil, fmt.Errorf("go list in %s: %w", module, err)
		}
		packages := slices.DeleteFunc(strings.Fields(string(out)), func(pkg string) bool { return left != nil && !left[pkg] })
		switch {
		case short && len(packages) > 0:
			jobs = append(jobs, job{module, packages})
		case !short:
			at := len(jobs)
			if module == slowestModule {
				at = 0
			}
			for i, pkg := range packages {
				jobs = slices.Insert(jobs, at+i, job{module, []string{pkg}})
			}
		}
	}
	return jobs, nil
}

// compileShared compiles what every module needs, which two go commands at once would do twice.
// What does not compile is told by the tests.
func compileShared(flags []string) {
	race := fmt.Sprint("-race=", slices.Contains(flags, "-race"))
	_ = exec.Command("go", "build", race, "./redlocktest", "./internal/testing/redistest", "github.com/stretchr/testify/require").Run()
}

// testAll tests the modules: the packages in left alone, unless it is nil.
func testAll(modules, flags []string, left map[string]bool) error {
	times := io.Discard
	if path := os.Getenv("GOTEST_TIMES"); path != "" {
		file, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
		if err != nil {
			return err
		}
		defer file.Close()
		times = file
	}
	start := time.Now()
	all := newReport(os.Stdout, times)
	cores := runtime.GOMAXPROCS(0)
	compileShared(flags)
	jobs, err := planJobs(modules, left, slices.Contains(flags, "-short"))
	if err != nil {
		return err
	}
	flags = slices.Concat([]string{fmt.Sprintf("-parallel=%d", perCore*cores)}, flags)
	places := make(chan struct{}, jobsAtOnce)
	var running sync.WaitGroup
	for _, j := range jobs {
		places <- struct{}{}
		running.Go(func() {
			plain := make(map[string][]string) // tests that are to run without the race detector, by their package
			err := goTest(all, slices.Concat([]string{"go", "-C", j.module, "test", "-json"}, flags, j.packages), plain)
			<-places
			if err = errors.Join(err, testPlain(all, j.module, flags, plain)); err != nil {
				all.problem(j.module, err)
			}
		})
	}
	running.Wait()
	return all.summary(time.Since(start))
}

// perCore is how many tests that may run side by side do so for each core: most of them wait.
const perCore = 2

// testPlain runs tests without the race detector. Their time is virtual, so they yield to all others.
func testPlain(all *report, module string, flags []string, plain map[string][]string) (err error) {
	command := slices.Concat([]string{"nice", "-n", "10", "go", "-C", module, "test", "-json"}, flags, []string{"-race=false", "-timeout=2h"})
	for pkg, tests := range plain {
		err = errors.Join(err, goTest(all, append(command, "-run=^("+strings.Join(tests, "|")+")$", pkg), nil))
	}
	return err
}

// goTest runs a go test -json and reads what it says. Tests that are to run without the race
// detector go to plain, by their package.
func goTest(all *report, command []string, plain map[string][]string) error {
	cmd := exec.Command(command[0], command[1:]...)
	events, out := io.Pipe()
	cmd.Stdout, cmd.Stderr = out, out
	if err := cmd.Start(); err != nil {
		return err
	}
	ended := make(chan error, 1)
	go func() {
		err := cmd.Wait()
		_ = out.Close()
		ended <- err
	}()
	failed, err := all.read(events, plain)
	if err != nil {
		return err
	}
	if err = <-ended; failed {
		return nil // the report has the package, which says more than an exit status
	}
	return err
}
