package interleave_test

import (
	"flag"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/testing/interleave/instrument"
	"github.com/redlock-go/redlock/internal/testing/mutant"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// The search drives the step functions. What runs them, goroutines, locks, channels and
// timers, is played here: package instrument rewrites the source of the library, so that each
// lock, channel operation and clock reading is a place where a schedule may stop it, and
// internal/testing/interleave/play plays whole Lockers in such schedules, each from a seed.

var (
	playFor   = flag.Int("play.seeds", 50, "how many schedules TestInterleavings plays")
	playFirst = flag.Int("play.first", 0, "the first of them")
	playFlags = flag.String("play.flags", "", "more for the program that plays them: -tame, -trace, -stacks")
)

// instrumented are the packages in which a schedule may stop.
var instrumented = []string{
	".", "internal/core/nodeset", "internal/core/sentinel", "internal/core/cluster", "internal/core/node", "internal/core/clock", "internal/core/waiters",
	"internal/core/schedule", "internal/core/events", "internal/core/token", "internal/core/fencing", "internal/core/marker", "internal/core/inspect",
	"internal/core/hedge", "internal/core/usercode", "internal/core/admin/check", "internal/core/admin/change", "internal/core/protocol",
	"internal/core/trust", "internal/core/locate",
}

// buildPlayer builds the program that plays schedules, on top of the overlay base if that is not empty.
func buildPlayer(t *testing.T, base string) (path string) {
	t.Helper()
	dir := t.TempDir()
	root, err := filepath.Abs("../..")
	require.NoError(t, err)
	var packages []string
	for _, folder := range instrumented {
		packages = append(packages, filepath.Join(root, folder))
	}
	overlay, err := instrument.Packages(packages, dir, base)
	require.NoError(t, err)
	path = filepath.Join(dir, "play.test")
	build := exec.CommandContext(t.Context(), "go", "test", "-c", "-vet=off", "-tags", "instrumented", "-overlay", overlay, "-o", path, "../../internal/testing/interleave/play")
	out, err := build.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return path
}

// violation is how a run of the program ends that saw one.
var violation = regexp.MustCompile(`(?m)^seed (\d+), step \d+: (.* .*)$`)

// played is what it says of each run: how many steps it had, and a digest of them.
var played = regexp.MustCompile(`(?m)^seed \d+, step \d+: \S+$`)

// stuck is how it ends when a run is over and some of its goroutines are not.
var stuck = regexp.MustCompile(`deadlock: main bubble goroutine has exited.*`)

// playOn plays schedules until something goes wrong: then it says what, and with which seed.
// Heard is all that the program printed.
func playOn(t *testing.T, path string, first, n int, flags ...string) (broken string, seed int, heard string) {
	t.Helper()
	args := append(append(flags, strings.Fields(*playFlags)...), "-test.run", "TestPlay", "-test.timeout", "0",
		"-first", strconv.Itoa(first), "-seeds", strconv.Itoa(n))
	out, err := exec.CommandContext(t.Context(), path, args...).CombinedOutput()
	if *playFlags != "" {
		t.Logf("%s", out)
	}

	if err == nil {
		return "", 0, string(out)
	}
	if dead := stuck.FindString(string(out)); dead != "" {
		return dead, first + strings.Count(string(out), "\nseed ") + 1, string(out)
	}
	found := violation.FindStringSubmatch(string(out))
	if _, ended := errtype.As[*exec.ExitError](err); !ended || found == nil {
		t.Fatalf("%v\n%s", err, out)
	}
	seed, err = strconv.Atoi(found[1])
	require.NoError(t, err)
	return found[2], seed, string(out)
}

// races are the guards against races, each of which some schedule has to miss.
var races = []struct {
	m     mutant.Mutant
	name  string
	flags []string // that make the race likely
}{
	{"RaceUnqueuedLease", "Close misses a lease that the scheduler is processing", nil},
	{"RaceLockedUndo", "a lease that was won late is undone under its mutex", nil},
	{"RaceIdlePipeline", "a caller that drives a pipeline leaves it idle after Close", []string{"-brief"}},
	{"RaceLockedBackoff", "the caller's Backoff runs under the mutex of the lines", nil},
	{"RaceUnawaitedRelease", "Shutdown waits for no release that has begun", []string{"-orderly"}},
}

// maxSchedules is the number of schedules within which a race has to show.
const maxSchedules = 1000

// TestInterleavingsFindRegressions turns the guards against races off, one after the other, and then those that the
// storms aim at.
func TestInterleavingsFindRegressions(t *testing.T) {
	testmain.Long(t)
	all, err := mutant.All("../..")
	require.NoError(t, err)
	var cases []mutant.Mutant
	for _, c := range races {
		cases = append(cases, c.m)
	}
	require.ElementsMatch(t, slices.DeleteFunc(all, func(m mutant.Mutant) bool { return !m.IsRace() }), cases, "every race needs a case")

	switches, err := mutant.Overlay("../..", t.TempDir())
	require.NoError(t, err)
	path := buildPlayer(t, switches)
	for _, c := range races {
		t.Run(c.name, func(t *testing.T) {
			broken, seed, _ := playOn(t, path, *playFirst, maxSchedules, append(c.flags, "-mutant", string(c.m))...)
			require.NotEmpty(t, broken, "the race did not show in %d schedules", maxSchedules)
			t.Logf("seed %d: %s", seed, broken)
		})
	}

	testStormsCatchMutants(t, path)
}

// TestInterleavings plays schedules of whole Lockers with all guards on, and fewer of each special kind and storm:
// `make interleavings SEEDS=10000`.
func TestInterleavings(t *testing.T) {
	testmain.Long(t)
	path := buildPlayer(t, "")
	type run struct {
		name  string
		seeds int
		flags []string
	}
	runs := []run{
		{"usual", *playFor, nil},
		{"brief", (*playFor + 9) / 10, []string{"-brief"}},
		{"kinds", (*playFor + 3) / 4, []string{"-kinds"}},
		{"orderly", (*playFor + 9) / 10, []string{"-orderly"}},
		{"change", (*playFor + 9) / 10, []string{"-change"}},
		{"tickets", (*playFor + 9) / 10, []string{"-tickets"}},
	}
	for _, s := range storms {
		runs = append(runs, run{s.name(), (*playFor + 24) / 25, s.flags()})
	}
	for _, s := range failovers {
		runs = append(runs, run{s.name(), (*playFor + 49) / 50, s.flags()})
	}
	for _, c := range runs {
		t.Run(c.name, func(t *testing.T) {
			broken, seed, heard := playOn(t, path, *playFirst, c.seeds, c.flags...)
			require.Empty(t, broken, "seed %d: make interleavings SEEDS=1 FIRSTSEED=%d PLAYFLAGS='-stacks -trace'", seed, seed)
			lines := strings.Split(strings.TrimSpace(heard), "\n")
			t.Log(lines[len(lines)-2])
			if c.seeds == 1 {
				return // no seed was played behind another
			}

			// A seed is the same run also in a process that has played nothing before it.
			last := c.seeds - c.seeds*9/10
			_, _, again := playOn(t, path, *playFirst+c.seeds-last, last, c.flags...)
			require.Equal(t, played.FindAllString(heard, -1)[c.seeds-last:], played.FindAllString(again, -1), "the same seeds are not the same runs")
		})
	}
}
