// Command model searches the Promela models in this folder with Spin, and prints a row for each search. It fails
// if a model has a counterexample, or has none when a guard is taken away. docs/design/models.md explains the models.
//
//	go run ./test/model                       what make model searches
//	go run ./test/model -long                 larger scopes
//	go run ./test/model -v -run backed        the matching searches, with their counterexamples
//
// A search whose inputs are unchanged is not made again. Its result is in redlock-models, in the user's cache folder.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
)

func main() {
	long := flag.Bool("long", false, "search the larger scopes")
	only := flag.String("run", "", "search only the rows that contain this text")
	verbose := flag.Bool("v", false, "print the expected counterexamples, too")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	checks, err := selectChecks(*long, *only)
	if err == nil {
		err = searchAll(ctx, checks, *verbose)
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "model:", err)
		os.Exit(1)
	}
}

func selectChecks(long bool, only string) ([]check, error) {
	guards, err := guardChecks()
	if err != nil {
		return nil, err
	}
	checks := slices.Concat(gateChecks, queueChecks, changeChecks, failoverChecks, confirmChecks, sharedChecks, ledgerChecks, guards)
	if long {
		checks = slices.Concat(longChecks, longChangeChecks, longFailoverChecks, longConfirmChecks, longSharedChecks)
	}
	checks = slices.DeleteFunc(checks, func(c check) bool { return !strings.Contains(c.model+".pml "+c.scope, only) })
	if len(checks) == 0 {
		return nil, fmt.Errorf("no row contains %q: run without -run to see them", only)
	}
	return checks, nil
}

// searchAll runs one search on each core, and prints the rows in the order of the checks.
func searchAll(ctx context.Context, checks []check, verbose bool) error {
	for _, program := range []string{"spin", "gcc"} {
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Errorf("%w; Debian, Ubuntu: sudo apt-get install spin gcc", err)
		}
	}
	earlier := openMemory()
	results, errs := make([]result, len(checks)), make([]error, len(checks))
	cores := make(chan struct{}, min(runtime.GOMAXPROCS(0), 4)) // each may take gigabytes
	var searches sync.WaitGroup
	for i := range checks {
		cores <- struct{}{}
		searches.Go(func() {
			results[i], errs[i] = checks[i].search(ctx, sources, earlier)
			<-cores
		})
	}
	searches.Wait()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	for i := range checks {
		c := &checks[i]
		if errs[i] == nil {
			errs[i] = c.report(os.Stdout, results[i], verbose)
		}
		if errs[i] != nil {
			errs[i] = fmt.Errorf("%s.pml, %s: %w", c.model, c.scope, errs[i])
		}
	}
	return errors.Join(errs...)
}

// report prints the row of a search, and returns an error if it did not end as it should.
func (c *check) report(out io.Writer, r result, verbose bool) error {
	broke, outcome := r.counterexample != nil, "holds"
	if broke {
		outcome = fmt.Sprintf("counterexample of %d steps", len(r.counterexample))
	}
	if c.rule != "" {
		outcome += "; the rule: " + c.rule
	}
	took := fmt.Sprintf("%6.1f s", r.took.Seconds())
	if r.recalled {
		took = "(cached)"
	}
	fmt.Fprintf(out, "%-12s %-48s %10d states %s  %s\n", c.model+".pml", c.scope, r.states, took, outcome)
	if broke && (verbose || !c.breaks) {
		fmt.Fprintf(out, "    %s\n", strings.Join(r.counterexample, "\n    "))
	}
	switch {
	case broke && !c.breaks:
		return errors.New("the model has a counterexample")
	case !broke && c.breaks:
		return errors.New("no counterexample was found: the guard is needless, or the model is blind to its absence")
	}
	return nil
}
