// Command gotest runs go test, and prints a line as each package ends, what failed, what was skipped for want of
// something, and a summary. It tests the root module, or every module if its first argument is -all. Other arguments
// are handed to go test:
//
//	TEST_SIZE=long go run ./.ci/gotest -all -race
//
// GOTEST_TIMES names a file to which the time of each test is appended.
package main

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(args []string) error {
	fmt.Println("compiling; with an empty build cache the first package ends after a minute or more")
	if len(args) == 0 || args[0] != "-all" {
		return runJobs([]job{{".", "./..."}}, args)
	}
	jobs, err := planJobs()
	if err != nil {
		return err
	}
	compileShared(args[1:])
	return runJobs(jobs, args[1:])
}

// compileShared compiles what most jobs need, which several go commands at once would each do again.
// What does not compile is told by the tests.
func compileShared(flags []string) {
	packages := []string{"./redlocktest", "./internal/testing/locktest", "./internal/testing/redistest", "./internal/cli"}
	flags = slices.DeleteFunc(slices.Clone(flags), func(flag string) bool { return !isCompilerFlag(flag) })
	_ = exec.Command("go", slices.Concat([]string{"build"}, flags, packages)...).Run()
}

func isCompilerFlag(flag string) bool { return flag == "-race" || strings.HasPrefix(flag, "-gcflags=") }

// jobsAtOnce lets one job compile, or work, while another waits for its servers. With three, two cores are no faster,
// and tests miss their deadlines.
const jobsAtOnce = 2

func runJobs(jobs []job, flags []string) error {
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
	flags = slices.Concat([]string{fmt.Sprintf("-parallel=%d", perCore*cores)}, flags)
	places := make(chan struct{}, jobsAtOnce)
	var running sync.WaitGroup
	for _, j := range jobs {
		places <- struct{}{}
		running.Go(func() {
			flags := slices.Concat(flags, j.flags())
			err := goTest(all, slices.Concat([]string{"go", "-C", j.module, "test", "-json"}, flags, []string{j.pattern}))
			<-places
			if err != nil {
				all.problem(j.module, err)
			}
		})
	}
	running.Wait()
	return all.summary(time.Since(start))
}

// perCore is how many tests that may run side by side do so for each core: most of them wait.
const perCore = 2

// goTest runs a go test -json and reads what it says.
func goTest(all *report, command []string) error {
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
	failed, err := all.read(events)
	if err != nil {
		return err
	}
	if err = <-ended; failed {
		return nil // the report has the package, which says more than an exit status
	}
	return err
}
