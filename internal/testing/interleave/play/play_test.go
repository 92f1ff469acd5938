//go:build instrumented

// Package play runs whole Lockers, as package instrument has rewritten them, in schedules that
// package interleave decides. TestInterleavings in test/interleave builds and runs it.
package play

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock-go/redlock/internal/testing/mutant"
)

var (
	seeds        = flag.Int("seeds", 100, "how many schedules are played")
	first        = flag.Uint64("first", 0, "the first of them")
	change       = flag.Bool("change", false, "play changes of a deployment's setting, see change_test.go")
	guardOff     = flag.String("mutant", "", "the name of the guard to turn off, in a program that has the switches")
	brief        = flag.Bool("brief", false, "processes end soon, and others follow")
	tickets      = flag.Bool("tickets", false, "some leases are given away, and others redeem the tickets")
	allKinds     = flag.Bool("kinds", false, "callers also read, ask, and want several locks or a permit")
	orderly      = flag.Bool("orderly", false, "processes end by Shutdown, and their holders rely on their leases meanwhile")
	tame         = flag.Bool("tame", false, "no caller has code of its own that blocks, calls back or panics")
	faultsName   = flag.String("faults", "", "play storms with these faults, see faults_test.go")
	workloadName = flag.String("workload", "locks", "what the callers of a storm do, see storm_test.go")
	trace        = flag.Bool("trace", false, "print who goes on, step by step")
	stacks       = flag.Bool("stacks", false, "print all goroutines with a violation")
)

// stepsPerCollection is after how many steps the garbage is collected, between two seeds.
const stepsPerCollection = 100_000

// TestPlay prints a line for each seed, so that the same seeds can be compared, and ends the
// process at the first violation: what is stuck then cannot be ended otherwise.
func TestPlay(t *testing.T) {
	mutant.Turn(mutant.Mutant(*guardOff))
	runtime.GOMAXPROCS(1)
	debug.SetGCPercent(-1) // a collection between two stops changes who comes first

	play := chosenRun(t)
	steps, collected, grants := 0, 0, 0
	for seed := *first; seed < *first+uint64(*seeds); seed++ {
		synctest.Test(t, func(*testing.T) {
			w := newWorld(seed)
			if *trace {
				w.s.Trace = func(line string) { fmt.Println(line) }
			}

			if !w.s.Play(limit, func() { play(w) }) && w.broken == "" {
				w.violated("%v long these have not returned: %v", limit, w.calls)
			}
			if w.broken != "" {
				fmt.Printf("seed %d, step %d: %s\n", seed, w.s.Steps(), w.broken)
				if *stacks {
					text := make([]byte, 1<<20)
					fmt.Printf("%s\n", text[:runtime.Stack(text, true)])
				}
				os.Exit(3)
			}

			steps, grants = steps+w.s.Steps(), grants+w.grants
			fmt.Printf("seed %d, step %d: %x\n", seed, w.s.Steps(), w.s.Digest())
		})

		// The collector is off, so memory is freed here, between two seeds.
		if steps-collected > stepsPerCollection {
			runtime.GC()
			collected = steps
		}
	}

	fmt.Printf("%d seeds, %d steps, %d grants\n", *seeds, steps, grants)
}

// chosenRun returns the kind of run that the flags ask for.
func chosenRun(t *testing.T) func(*world) {
	if *change {
		return (*world).playChange
	}
	if *faultsName == "" {
		return (*world).play
	}
	faults, ok := faultSets[*faultsName]
	if !ok {
		t.Fatalf("-faults: %q is not in faultSets", *faultsName)
	}
	load, ok := workloads[*workloadName]
	if !ok {
		t.Fatalf("-workload: %q is not in workloads", *workloadName)
	}
	return func(w *world) { w.playStorm(load, faults) }
}

const (
	ttl     = 100 * time.Millisecond
	timeout = 10 * time.Millisecond
	trouble = 20 * ttl // for so long something goes wrong
	limit   = 5 * time.Minute
)
