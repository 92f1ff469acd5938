package interleave_test

import (
	"errors"
	"flag"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/interleave/instrument"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// The simulator drives the step functions. What runs them, goroutines, locks, channels and
// timers, is played here: package instrument rewrites the source of the library, so that each
// lock, channel operation and clock reading is a place where a schedule may stop it, and
// internal/testing/interleave/play plays whole Lockers in such schedules, each from a seed.

var (
	playFor   = flag.Int("play.seeds", 200, "how many schedules TestInterleavings plays")
	playFirst = flag.Int("play.first", 0, "the first of them")
	playFlags = flag.String("play.flags", "", "more for the program that plays them: -tame, -trace, -stacks")
)

// instrumented are the packages in which a schedule may stop.
var instrumented = []string{
	".", "internal/core/nodeset", "internal/core/sentinel", "internal/core/cluster", "internal/core/node", "internal/core/clock", "internal/core/waiters",
	"internal/core/schedule", "internal/core/events", "internal/core/token", "internal/core/fencing", "internal/core/marker", "internal/core/inspect",
}

// player builds the program that plays schedules.
func player(t *testing.T) (path string) {
	t.Helper()
	dir := t.TempDir()
	root, err := filepath.Abs("../..")
	require.NoError(t, err)
	var packages []string
	for _, folder := range instrumented {
		packages = append(packages, filepath.Join(root, folder))
	}
	changes := []instrument.Change{{ // for the mend that is about this mutex
		File: "waiters/lines.go", Is: "// NewLines makes",
		Was: "func (ls *Lines[L, W]) Mutex() *sync.Mutex { return &ls.mu }\n// NewLines makes",
	}}
	for i, u := range regressions {
		u.change.Was = strings.ReplaceAll(u.change.Was, "GONE", fmt.Sprintf("(interleave.Regression == %d)", i+1))
		changes = append(changes, u.change)
	}
	overlay, err := instrument.Packages(packages, dir, changes...)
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
	if _, ended := errors.AsType[*exec.ExitError](err); !ended || found == nil {
		t.Fatalf("%v\n%s", err, out)
	}
	seed, err = strconv.Atoi(found[1])
	require.NoError(t, err)
	return found[2], seed, string(out)
}

// regressions are mends, each of which somebody has to miss. All are in one program, which is told
// which of them is GONE: then it does what was there before.
var regressions = []struct {
	name   string
	change instrument.Change
	flags  []string // that aim at it
}{
	{"Close forgets a lease that is looked at", instrument.Change{
		File: "schedule/scheduler.go", Is: "heap.Fix(&s.queue, 0)",
		Was: "if GONE { heap.Pop(&s.queue) } else { heap.Fix(&s.queue, 0) }",
	}, nil},
	{"a lease that was won late is undone under its mutex", instrument.Change{
		File: "acquire.go", Is: "o.mu.Unlock()\n\to.undo()\n\to.l.lines.RemoveHolder(&o.inLine)\n\treturn err",
		Was: "if !GONE { o.mu.Unlock() }\n\to.undo()\n\tif GONE { o.mu.Unlock() }\n\to.l.lines.RemoveHolder(&o.inLine)\n\treturn err",
	}, nil},
	{"a caller who drives a pipeline leaves it idle after Close", instrument.Change{
		File: "node/voter.go", Is: "inline && l.hasWork(now); t.leaves", Was: "inline && l.hasWork(now) && !(GONE && l.closing); t.leaves",
	}, []string{"-brief"}},
	{"the caller's Backoff runs under the mutex of the lines", instrument.Change{
		File: "wait.go", Is: "return r.opts.backoff(r.pauses)",
		Was: "if GONE { r.l.lines.Mutex().Lock(); defer r.l.lines.Mutex().Unlock() }\n\treturn r.opts.backoff(r.pauses)",
	}, nil},
	{"Shutdown waits for no release that has begun", instrument.Change{
		File: "shutdown.go", Is: "awaitClosed(ctx, l.releases.idle())", Was: "(GONE || awaitClosed(ctx, l.releases.idle()))",
	}, []string{"-orderly"}},
}

// playMost is in how many schedules somebody has to miss a mend.
const playMost = 1000

// TestInterleavingsFindRegressions takes mends away, one after the other.
func TestInterleavingsFindRegressions(t *testing.T) {
	testmain.Long(t)
	testmain.Plain(t)
	path := player(t)
	for i, c := range regressions {
		t.Run(c.name, func(t *testing.T) {
			broken, seed, _ := playOn(t, path, *playFirst, playMost, append(c.flags, "-regression", strconv.Itoa(i+1))...)
			require.NotEmpty(t, broken, "nobody missed it in %d schedules", playMost)
			t.Logf("seed %d: %s", seed, broken)
		})
	}
}

// TestInterleavings plays schedules of whole Lockers, and a tenth as many, which take ten
// times as long, in which the deployment gets another setting:
// `go test ./test/interleave -run TestInterleavings -play.seeds 10000`.
func TestInterleavings(t *testing.T) {
	testmain.Long(t)
	testmain.Plain(t)
	path := player(t)
	for _, c := range []struct {
		name  string
		seeds int
		flags []string
	}{
		{"usual", *playFor, nil},
		{"brief", (*playFor + 9) / 10, []string{"-brief"}},
		{"kinds", (*playFor + 3) / 4, []string{"-kinds"}},
		{"orderly", (*playFor + 9) / 10, []string{"-orderly"}},
		{"change", (*playFor + 9) / 10, []string{"-change"}},
		{"tickets", (*playFor + 9) / 10, []string{"-tickets"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			broken, seed, heard := playOn(t, path, *playFirst, c.seeds, c.flags...)
			require.Empty(t, broken, "seed %d: make interleavings SEEDS=1 FIRSTSEED=%d PLAYFLAGS='-stacks -trace'", seed, seed)
			lines := strings.Split(strings.TrimSpace(heard), "\n")
			t.Log(lines[len(lines)-2])

			// A seed is the same run also in a process that has played nothing before it.
			last := c.seeds - c.seeds*9/10
			_, _, again := playOn(t, path, *playFirst+c.seeds-last, last, c.flags...)
			require.Equal(t, played.FindAllString(heard, -1)[c.seeds-last:], played.FindAllString(again, -1), "the same seeds are not the same runs")
		})
	}
}
