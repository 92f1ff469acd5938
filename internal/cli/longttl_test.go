package cli

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/posix"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// With a REDLOCK_TTL of 30 minutes and no REDLOCK_MAX_TTL, run sets a key that lasts that long, and the other commands listed
// succeed.
func TestCommands_TakeALongTTL(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	f.env = f.withoutTTLs("REDLOCK_TTL=30m")
	wait, pid, _ := started(t, f, "exec sleep 100")
	first := redistest.Admin(t, f.servers[0])
	require.Eventually(t, func() bool { return first.PTTL(t.Context(), "lock:job").Val() > 29*time.Minute }, waitFor, tick)
	for _, line := range []string{
		"init", "check", "check --seal --no-defaults", "inspect job", "ls", "top --count 1",
		"bench --for 100ms --callers 2 --nodes " + strings.Join(f.addrs(), ","),
		"run --once-per 1h once -- true", "history once", "reset --yes once",
		"run --shared x -- true", "run --permits 2 x -- true", "elect x -- true",
	} {
		r := call(t, f.env, strings.Fields(line)...)
		require.Equal(t, exitOK, r.code, "%s: %s", line, r.err)
	}
	require.NoError(t, posix.Kill(pid, syscall.SIGTERM))
	require.Equal(t, 143, wait())
	f.free(t)
}

func TestTheGraceOfALongTTLFollowsTheMaxTTL(t *testing.T) {
	a := &app{dashes: true, command: []string{"true"}, flags: &grammar{TTL: duration(time.Hour), MaxTTL: duration(10 * time.Second)}}
	var c runCmd
	require.NoError(t, c.check(a))
	require.Equal(t, duration(2*time.Second), c.Grace)
	require.ErrorContains(t, (&runCmd{Grace: duration(6 * time.Second)}).check(a), "half of --max-ttl, 5s")
	a.flags.MaxTTL = duration(20 * time.Millisecond)
	require.ErrorContains(t, new(runCmd).check(a), "--max-ttl 20ms is too short")
}

func TestALostLongLeaseIsReleasedOnceItsCommandHasEnded(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := midFleet(t)
	wait, pid, child := started(t, f, "exec sleep 100", "--ttl", "30m")
	require.NoError(t, posix.Kill(pid, posix.SIGSTOP))
	t.Cleanup(func() { _ = posix.Kill(pid, posix.SIGCONT) })
	require.Eventually(t, func() bool { return hasExited(child) }, waitFor, tick, "the watchdog goes by the max TTL")
	require.Equal(t, exitHeld, run(t, f.env, "run", "--wait", "1s", "job", "--", "true").code) // outlasts the grace
	require.NoError(t, posix.Kill(pid, posix.SIGCONT))
	require.Equal(t, exitLost, wait())
	f.free(t)
}

func TestAnOutageStopsTheCommandOfALongLease(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := midFleet(t)
	outage := fmt.Sprintf("kill -9 %d %d; exec sleep 100", f.servers[0].PID(), f.servers[1].PID())
	r := run(t, f.env, "run", "--ttl", "30m", "job", "--", script(t, outage))
	require.Equal(t, exitLost, r.code, r.err)
	require.Contains(t, r.err, `"job" stays locked for up to 30m0s`)
}

func TestALongLockIsReleasedWhenItsServersAreBack(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := longFleet(t)
	stall := fmt.Sprintf("kill -STOP %[1]d %[2]d; setsid -f sh -c 'sleep 3; kill -CONT %[1]d %[2]d' >/dev/null 2>&1", f.servers[0].PID(), f.servers[1].PID())
	r := f.exits(t, exitOK, "run", "--ttl", "30m", "job", "--", script(t, stall))
	require.NotContains(t, r.err, "could not be released")
	require.NotContains(t, r.err, "stays locked")
	require.Equal(t, exitOK, run(t, f.env, "run", "--wait", "30s", "job", "--", "true").code)
}
