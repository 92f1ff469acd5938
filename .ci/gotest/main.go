// Command gotest runs one part of the tests. It prints a line as each package ends, what failed, what was left out, and
// a summary. parts.go lists the parts.
//
//	go run ./.ci/gotest -part long -only 'test/nodes$' -- -test.shuffle=on
//
// TEST_BUILDFLAGS says how the tests are built, and the arguments after -- go to each test program.
// GOTEST_TIMES names a file to which the time of each test is appended.
package main

import (
	"cmp"
	"flag"
	"fmt"
	"io"
	"os"
	"regexp"
	"runtime"
	"time"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// perCore is how many tests that may run side by side do so for each core: most of them wait.
const perCore = 2

func main() {
	name := flag.String("part", "quick", "the part of the tests to run")
	only := flag.String("only", "", "a regular expression for the packages to test")
	flag.Parse()
	if err := run(*name, *only, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(name, only string, testFlags []string) error {
	p, known := parts[name]
	if !known {
		return fmt.Errorf("-part %q: .ci/gotest/parts.go lists the parts", name)
	}
	wanted, err := regexp.Compile(only)
	if err != nil {
		return fmt.Errorf("ONLY: %w", err)
	}
	if os.Getenv(testmain.SizeVariable) == "" {
		err = os.Setenv(testmain.SizeVariable, p.size)
		if err != nil {
			return err
		}
	}
	times := io.Discard
	if path := os.Getenv("GOTEST_TIMES"); path != "" {
		file, openErr := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
		if openErr != nil {
			return openErr
		}
		defer file.Close()
		times = file
	}
	start := time.Now()
	packages, err := listPackages(p.nested)
	if err != nil {
		return err
	}
	all := newReport(os.Stdout, times, packages)
	testFlags = append([]string{fmt.Sprintf("-test.parallel=%d", perCore*runtime.GOMAXPROCS(0))}, testFlags...)
	fmt.Println("compiling; with an empty build cache that takes a minute or more")
	if name == "quick" && only == "" {
		runQuickTests(all, testFlags)
		return cmp.Or(all.summary(time.Since(start), nestedModulesLeftOut), all.requirePass())
	}
	jobs := p.plan(packages, wanted)
	if len(jobs) == 0 {
		return fmt.Errorf("ONLY=%s fits no package of the part %q, so nothing was tested", only, name)
	}
	err = runJobs(all, jobs, p.atOnce, testFlags)
	if err != nil {
		return err
	}
	return cmp.Or(all.summary(time.Since(start)), all.requirePass())
}
