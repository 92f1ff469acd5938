package cli

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// A nested run sees the outer tick without a warning, and is no job itself.
func TestNestedRunInheritsNoSchedule(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := longFleet(t)
	schedule, last := daily()
	env := append(slices.Clone(f.env), "REDLOCK_SCHEDULE="+schedule, "REDLOCK_ONCE_PER=1h", "REDLOCK_RERUN=true", "REDLOCK_TIME_ZONE=UTC")
	for _, name := range []string{"backup", "prune"} {
		require.Equal(t, said{out: stamp(last) + "\n"}, run(t, env, "run", name, "--", os.Args[0], "run", "repository", "--", "printenv", "REDLOCK_TICK"))
	}
}

// nested runs a line of sh inside the command line outer. The line calls redlock as $0.
func (f *fleet) nested(t *testing.T, variables, outer, line string) said {
	t.Helper()
	return run(t, slices.Concat(f.env, strings.Fields(variables)), append(strings.Fields(outer), "--", "sh", "-c", line, os.Args[0])...)
}

// REDLOCK_ONCE_PER applies only to the outer run: two jobs in a row can each run a command under the same inner lock.
func TestNestedRunInheritsNoPeriod(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	const variables = "REDLOCK_ONCE_PER=12h REDLOCK_EXIT_HELD=0 REDLOCK_RERUN=true"
	for _, name := range []string{"backup", "prune"} {
		require.Equal(t, said{out: "ran\n"}, f.nested(t, variables, "run "+name, `"$0" run repository -- echo ran`))
	}
}

// A nested run with its own --once-per still inherits REDLOCK_RERUN, so it repeats a failed step but not a successful one.
// Under elect, a nested run inherits the period too.
func TestNestedJobsKeepTheirVariables(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := longFleet(t)
	const step = `"$0" run --once-per 1h step -- `
	require.Equal(t, said{out: "repeated\n"},
		f.nested(t, "REDLOCK_ONCE_PER=12h REDLOCK_EXIT_HELD=0 REDLOCK_RERUN=true", "run job", step+"false; "+step+"echo repeated; "+step+"echo again"))

	r := f.nested(t, "REDLOCK_ONCE_PER=12h REDLOCK_EXIT_HELD=0", "elect leader", `"$0" run task -- echo ran; "$0" run task -- echo again`)
	require.Equal(t, "ran\n", r.out, "an election is no job, so the period is meant for its command")
	require.NotContains(t, r.err, "warning")
}

func TestNestedRunReportsASkipDespiteInheritedVariables(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := longFleet(t)
	release := f.hold(t, "repository")
	defer release()

	for i, c := range []struct {
		variables, flags, line string
		code                   int
		says                   bool
	}{
		{"REDLOCK_EXIT_HELD=0 REDLOCK_WAIT=0s", "--once-per 1h", `"$0" run`, exitHeld, true},
		{"REDLOCK_EXIT_HELD=0 REDLOCK_NONBLOCK=1 REDLOCK_QUIET=1", "--schedule @yearly", `"$0" run`, exitHeld, true},
		{"REDLOCK_EXIT_HELD=4 REDLOCK_WAIT=0s", "--once-per 1h", `"$0" run`, 4, true},
		{"REDLOCK_EXIT_HELD=0", "--once-per 1h", `"$0" run -n`, 0, true},
		{"REDLOCK_EXIT_HELD=0", "--once-per 1h", `"$0" run -n -q`, 0, false},
		{"REDLOCK_EXIT_HELD=0 REDLOCK_WAIT=0s", "--once-per 1h", `"$0" run --exit-held 0`, 0, false},
		{"REDLOCK_EXIT_HELD=0 REDLOCK_WAIT=0s", "--once-per 1h", `"$0" run --once-per 1h`, 0, false},
		{"REDLOCK_WAIT=0s", "--once-per 1h", `REDLOCK_EXIT_HELD=0 "$0" run`, 0, false},
		{"REDLOCK_EXIT_HELD=4 REDLOCK_WAIT=0s", "--once-per 1h", `REDLOCK_EXIT_HELD=0 "$0" run`, 0, false},
		{"REDLOCK_EXIT_HELD=0 REDLOCK_WAIT=0s", "--once-per 1h", `"$0" run between -- "$0" run`, exitHeld, true},
		{"REDLOCK_WAIT=0s", "--once-per 1h", `"$0" run --rerun`, exitUsage, true},
		{"REDLOCK_EXIT_HELD=0 REDLOCK_WAIT=0s", "", `"$0" run`, 0, false},
		{"REDLOCK_EXIT_CONFIG=0 REDLOCK_WAIT=0s", "--once-per 1h", `"$0" run --ttl 0s`, exitConfig, true},
		{"REDLOCK_EXIT_NO_QUORUM=0 REDLOCK_WAIT=0s", "--once-per 1h", `"$0" run --nodes unix://` + t.TempDir() + "/none", exitNoQuorum, true},
	} {
		r := f.nested(t, c.variables, "run "+c.flags+" job"+string(rune('a'+i)), c.line+" repository -- echo ran")
		require.Equal(t, c.code, r.code, "%+v: %s", c, r.err)
		require.Equal(t, c.says, r.err != "", "%+v: %s", c, r.err)
	}

	require.Equal(t, exitLost, f.nested(t, "REDLOCK_EXIT_LOST=0", "run --once-per 1h stopped", `"$0" run --max-hold 100ms other -- sleep 100`).code)
}
