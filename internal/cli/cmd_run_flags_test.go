package cli

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// run takes flock's -n and -w as limits on the wait, and with --permits it acquires a free permit, a lock such as job#1.
// Conflicting flags and a number of permits out of range are usage errors.
func TestFlocksFlagsAndPermits(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := longFleet(t)
	defer f.hold(t, "job#0")()
	require.Equal(t, exitHeld, run(t, f.env, "run", "-n", "job#0", "--", "true").code)
	require.Equal(t, said{code: exitHeld, err: "redlock: no permit of \"job\" is free (--permits 1); redlock ls shows the holders\n"},
		run(t, f.env, "run", "-w", "0.1", "--permits", "1", "job", "--", "true"))

	requireUsageError(t, run(t, f.env, "run", "-n", "-w", "1m", "job", "--", "true"), "--wait, -n and -w cannot be used together")
	for _, c := range []struct{ flag, says string }{
		{"--shared", "--permits cannot be used with --shared"},
		{"--fair", "--permits cannot be used with --shared, --fair"},
		{"--permits=0", "--permits 0 must be from 1 to 128"},
		{"--permits=129", "--permits 129 must be from 1 to 128"},
	} {
		requireUsageError(t, run(t, f.env, "run", "--permits", "2", c.flag, "job", "--", "true"), c.says)
	}

	require.Zero(t, run(t, f.env, "run", "--permits", strconv.Itoa(maxPermits), "job", "--", "true").code)
	r := run(t, append(f.env, "REDLOCK_PERMITS=2"), "run", "-v", "job", "--", "sh", "-c", "echo $REDLOCK_NAME$REDLOCK_PERMITS")
	require.Equal(t, "job#1\n", r.out, r.err)
	require.Regexp(t, `(?s)acquired "job#1" after .*fencing token \d+\n.*released "job#1" after .*exit code 0`, r.err)
}

func TestAWaitForAPermitNamesItsCause(t *testing.T) {
	t.Parallel()
	c := &runCmd{Name: "job", Permits: pointerTo(2)}
	require.Equal(t, `waiting for a permit of "job" (--permits 2)`, c.waitingFor(redlock.Status{Known: true}))
	require.Contains(t, c.waitingFor(redlock.Status{}), "too few nodes vote")
}

func TestRun_RefusesAPeriodOfZero(t *testing.T) {
	t.Parallel()
	requireUsageError(t, run(t, nil, "run", "--once-per", "0", "job", "--", "true"), "--once-per is 0")
}

func TestRun_RefusesAnAWSStyleSchedule(t *testing.T) {
	t.Parallel()
	requireUsageError(t, run(t, nil, "run", "--schedule", "0 3 * * ? *", "job", "--", "true"), "month field")
}

func TestHolderWait_TakesPrecedenceOnlyAsAFlag(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := longFleet(t)
	defer f.hold(t, "job")()

	// A run that took the hour would outlast the test.
	for _, c := range []struct {
		variables, flags string
		want             int
	}{
		{"", "--holder-wait=100ms", exitHeld},
		{"REDLOCK_HOLDER_WAIT=0s", "", exitHeld},
		{"REDLOCK_HOLDER_WAIT=1h", "-n", exitHeld},
		{"REDLOCK_HOLDER_WAIT=1h", "--wait=100ms", exitHeld},
		{"REDLOCK_HOLDER_WAIT=1h REDLOCK_WAIT=0s", "", exitHeld},
		{"REDLOCK_WAIT=1h REDLOCK_WAIT_SECONDS=3600", "--holder-wait=0s", exitHeld},
		{"", "--holder-wait=1s -n", exitUsage},
	} {
		r := run(t, append(f.env, strings.Fields(c.variables)...), strings.Fields("run "+c.flags+" job -- true")...)
		require.Equal(t, c.want, r.code, "%v: %s", c, r.err)
	}
}

func TestQuorumWait_AZeroThatIsGivenDoesNotWait(t *testing.T) {
	t.Parallel()
	nodes := "REDLOCK_NODES=127.0.0.1:" + redistest.ReservePort(t)

	// A run that waited would outlast the test.
	for _, c := range []struct{ variables, flags string }{
		{"", "--quorum-wait=0s"},
		{"", "--quorum-wait=0s --holder-wait=1h"},
		{"", "--quorum-wait=0s --wait=1h"},
		{"REDLOCK_QUORUM_WAIT=0s", "--holder-wait=1h"},
		{"REDLOCK_QUORUM_WAIT=1h", "-n --hold-at-least=1s"},
	} {
		r := run(t, append(strings.Fields(c.variables), nodes), strings.Fields("run "+c.flags+" job -- true")...)
		require.Equal(t, exitNoQuorum, r.code, "%v: %s", c, r.err)
	}
}

func TestQuorumWait_IsPassedOnlyIfItIsGiven(t *testing.T) {
	t.Parallel()
	nodes := "REDLOCK_NODES=127.0.0.1:" + redistest.ReservePort(t)

	// Each of these runs goes on until its limit, which a quorum wait of 0 would not reach.
	for _, flags := range []string{"--wait=300ms", "-n --hold-at-least=1s --quorum-wait=300ms"} {
		began := time.Now()
		r := run(t, []string{nodes}, strings.Fields("run "+flags+" job -- true")...)
		require.Equal(t, exitNoQuorum, r.code, r.err)
		require.GreaterOrEqual(t, time.Since(began), 300*time.Millisecond, flags)
	}
}

func TestARefusedDurationNamesItsFlagAndRange(t *testing.T) {
	t.Parallel()
	for flags, want := range map[string]string{
		"--max-ttl=9ms":           "--max-ttl 9ms is too short",
		"--ttl=9ms":               "--ttl 9ms is too short",
		"--ttl=40ms --grace=30ms": "--ttl 40ms is too short",
		"--grace=29ms":            "from 30ms to half of --ttl, 5s",
		"--grace=5001ms":          "from 30ms to half of --ttl, 5s",
		"--max-ttl=2s --grace=2s": "from 30ms to half of --max-ttl, 1s",
	} {
		r := new(fleet).job(t, "true", strings.Fields(flags)...)
		require.Equal(t, exitUsage, r.code, flags)
		require.Contains(t, r.err, want)
	}
}
