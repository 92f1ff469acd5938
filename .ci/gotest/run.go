package main

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file builds and runs the test programs.

// runQuickTests is a plain go test of the root module, which shows a first result while it still compiles.
func runQuickTests(all *report, testFlags []string) {
	atOnce := strconv.Itoa(runtime.GOMAXPROCS(0) + 1) // one more than there are cores, since tests wait
	args := slices.Concat([]string{"test", "-json", "-vet=off", "-count=1", "-p", atOnce}, testFlags, []string{"./..."})
	if err := follow(all, exec.Command("go", args...)); err != nil {
		all.problem(".", err)
	}
}

// runJobs builds all test programs before it runs the first, so that they are not compiled beside a test with a deadline.
func runJobs(all *report, jobs []job, atOnce int, testFlags []string) error {
	dir, err := os.MkdirTemp("", "gotest-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	start := time.Now()
	compileByModule(jobs)
	programs := make([]string, len(jobs))
	sideBySide(len(jobs), runtime.GOMAXPROCS(0), func(i int) {
		program := filepath.Join(dir, strconv.Itoa(i), filepath.Base(jobs[i].path)+".test")
		if out, linkErr := jobs[i].goCommand("test", "-c", "-vet=off", "-ldflags=-w", "-o", program, jobs[i].path).CombinedOutput(); linkErr != nil {
			all.problem(jobs[i].path, fmt.Errorf("does not build:\n%s", out))
			return
		}
		programs[i] = program
	})
	fmt.Printf("built %d test programs in %v\n", len(jobs), time.Since(start).Round(time.Second))
	sideBySide(len(jobs), atOnce, func(i int) {
		if programs[i] != "" {
			jobs[i].run(all, programs[i], testFlags)
		}
	})
	return nil
}

// compileByModule fills the build cache with one command for each module. Several commands at once would each compile
// what the packages share. Linking reports what does not compile.
func compileByModule(jobs []job) {
	for left := slices.Clone(jobs); len(left) > 0; {
		first, args := left[0], []string{"-export", "-test", "-deps", "-f={{/**/}}"}
		left = slices.DeleteFunc(left, func(j job) bool {
			together := j.module == first.module && j.newest == first.newest
			if together {
				args = append(args, j.path)
			}
			return together
		})
		_ = first.goCommand("list", args...).Run()
	}
}

func (j job) goCommand(verb string, args ...string) *exec.Cmd {
	if j.newest {
		args = append([]string{newestTag}, args...)
	}
	cmd := exec.Command("go", append([]string{"-C", j.module, verb}, args...)...)
	cmd.Env = append(os.Environ(), testmain.BuildFlags())
	return cmd
}

// outputGrace is how long a test's child may keep the output open after the test program has ended.
const outputGrace = 5 * time.Second

// run plays the job's tests as go test -json would. It starts the program itself, because test2json would wait for ever
// for a child that a test has left behind.
func (j job) run(all *report, program string, testFlags []string) {
	selection := "-test.run=^(" + strings.Join(j.selected, "|") + ")$"
	tests := exec.Command(program, append([]string{"-test.v=test2json", "-test.paniconexit0", selection}, testFlags...)...)
	convert := exec.Command("go", "tool", "test2json", "-t", "-p", j.name())
	printed, out := io.Pipe()
	tests.Dir, tests.Stdout, tests.Stderr, tests.WaitDelay, convert.Stdin = j.dir, out, out, outputGrace, printed
	var running sync.WaitGroup
	running.Go(func() {
		if err := tests.Run(); err != nil {
			fmt.Fprintf(out, "\n%v\n\x16FAIL\t%s\n", err, j.name()) // test2json reads the last line as the package's verdict
		}
		_ = out.Close()
	})
	if err := follow(all, convert); err != nil {
		all.problem(j.name(), err)
	}
	_ = printed.Close()
	running.Wait()
	if ended := tests.ProcessState; ended != nil {
		all.charge(j.name(), ended.UserTime()+ended.SystemTime())
	}
}

// follow runs a command that prints the events of go test -json, and hands those to the report.
func follow(all *report, cmd *exec.Cmd) error {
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
	err = <-ended
	if failed {
		return nil // the report has the package, which says more than an exit code
	}
	return err
}

// sideBySide calls do with each number below n, in order, and atOnce at a time.
func sideBySide(n, atOnce int, do func(int)) {
	places := make(chan struct{}, atOnce)
	var running sync.WaitGroup
	for i := range n {
		places <- struct{}{}
		running.Go(func() {
			do(i)
			<-places
		})
	}
	running.Wait()
}
