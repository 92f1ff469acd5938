package cli

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/posix"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// A job runs once in its period. A host that starts after the run reports the skip, unless --quiet or an exit code of 0
// silences it.
func TestRunOncePer(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := longFleet(t)
	log := filepath.Join(t.TempDir(), "log")
	job := script(t, "echo ran >>"+log)
	try := func(t *testing.T, flags ...string) said {
		t.Helper()
		return run(t, f.env, append(append([]string{"run", "--once-per", "12h"}, flags...), "job", "--", job)...)
	}

	// The first host runs the job, which begins the period.
	require.Equal(t, said{}, try(t, "--label", "host 1"))
	const restOfPeriod = `(12h0m0|11h59m5\d)s`

	t.Run("a skip names the last run and the next", func(t *testing.T) {
		r := try(t)
		require.Equal(t, exitHeld, r.code)
		require.Regexp(t, `^redlock: "job" was run already in this period, since 20\S+Z by host 1; `+
			`the next run may begin in `+restOfPeriod+`\n$`, r.err)
	})

	t.Run("inspect shows the last run", func(t *testing.T) {
		require.Regexp(t, `\nlast run: by host 1 since 20\S+Z; the next may begin in `+restOfPeriod+`\n`, call(t, f.env, "inspect", "job").out)
		require.Regexp(t, `"last_run": {\s+"since": "20\S+Z",\s+"label": "host 1"`, call(t, f.env, "--json", "inspect", "job").out)
	})

	t.Run("a quiet skip keeps its exit code", func(t *testing.T) {
		require.Equal(t, said{code: exitHeld}, try(t, "--quiet"))
	})

	t.Run("a skip after a run with the default label has one time", func(t *testing.T) {
		require.Equal(t, exitOK, run(t, f.env, "run", "--once-per", "12h", "unlabelled", "--", "true").code)

		r := run(t, f.env, "run", "--once-per", "12h", "unlabelled", "--", "true")
		require.Equal(t, 1, strings.Count(r.err, "since"), "the label says it: %s", r.err)
	})

	t.Run("flags set the exit code of a skip, and 0 silences it", func(t *testing.T) {
		require.Equal(t, said{}, try(t, "--exit-held", "0"))
		require.Equal(t, said{}, try(t, "--exit-done", "0"))
		require.Equal(t, 3, try(t, "--exit-done", "3").code)
		require.Equal(t, said{code: exitUsage, err: "redlock: --exit-done -1 must be from 0 to 255\n"}, try(t, "--exit-done=-1"))
	})

	t.Run("a skip in JSON has the kind done", func(t *testing.T) {
		require.Contains(t, call(t, f.env, "--json", "run", "--once-per", "12h", "job", "--", "true").err, `"kind": "done"`)
	})

	text, err := os.ReadFile(log)
	require.NoError(t, err)
	require.Equal(t, "ran\n", string(text), "only the first host has run the job")

	t.Run("a run without the flag ignores the period", func(t *testing.T) {
		require.Equal(t, exitOK, call(t, f.env, "run", "job", "--", "true").code)
	})

	t.Run("bad flags are refused with their reason", func(t *testing.T) {
		for _, c := range []struct {
			flags string
			code  int
			says  string
		}{
			{"--once-per 1ms", exitConfig, "period 1ms: must be from 1s to 8784h0m0s; for a plain lock, leave out --once-per"},
			{"--once-per -1h", exitUsage, `--once-per: "-1h" is negative; durations must be 0s or more; see redlock --help`},
			{"--rerun", exitUsage, "--rerun needs --schedule or --once-per"},
			{"--once-per 1h --shared", exitUsage, "--shared and --once-per cannot be used together: a shared lock has several holders at once"},
		} {
			r := call(t, f.env, strings.Fields("run "+c.flags+" job -- true")...)
			require.Equal(t, said{code: c.code, err: "redlock: " + c.says + "\n"}, r, c.flags)
		}
	})
}

// With --rerun, the next host repeats a command that failed or whose host crashed.
func TestRunRerun(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := fleetOf(t, "2s", "750ms") // a wait of 3 s for the killed run's lease would print a notice
	flags := []string{"run", "--once-per", "12h", "--rerun", "job", "--"}

	// The first run fails.
	require.Equal(t, 3, call(t, f.env, append(flags, script(t, "exit 3"))...).code)

	// The next run begins despite the period, and is killed.
	wait, pid, _ := started(t, f, "exec sleep 100", "--once-per", "12h", "--rerun")
	require.NoError(t, posix.Kill(pid, syscall.SIGKILL))
	wait()

	// The third run succeeds, and only then is the job done.
	require.Equal(t, said{out: "done\n"}, run(t, f.env, append(flags, "echo", "done")...), "it waits for the killed run's lease")
	require.Equal(t, 75, call(t, f.env, append(flags, "true")...).code)
}

// A run counts from its beginning unless --rerun says otherwise: also when its host crashed, but not when the
// command could not be started.
func TestRunOnceAfterACrash(t *testing.T) {
	t.Parallel()
	f := midFleet(t)

	orphan := filepath.Join(t.TempDir(), "orphan")
	testmain.WriteProgram(t, orphan, "#!/no/such/interpreter\n")
	require.Equal(t, 127, call(t, f.env, "run", "--once-per", "12h", "job", "--", orphan).code)

	wait, pid, _ := started(t, f, "exec sleep 100", "--once-per", "12h")
	require.NoError(t, posix.Kill(pid, syscall.SIGKILL))
	wait()

	r := call(t, f.env, "run", "--once-per", "12h", "job", "--", "true")
	require.Equal(t, 75, r.code)
	require.Contains(t, r.err, "was run already")
}

// The pause gives work that a killed run has started elsewhere time to end.
func TestRunCrashPause(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := fleetOf(t, "2s", "750ms")
	const pause = 3 * time.Second

	wait, pid, _ := started(t, f, "exec sleep 100", "--crash-pause", pause.String())
	require.NoError(t, posix.Kill(pid, syscall.SIGKILL))
	killed := time.Now()
	wait()

	// A short wait ends within the pause, and an unlimited one outlasts it.
	require.Equal(t, 75, call(t, f.env, "run", "--wait", "1s", "--quiet", "--crash-pause", pause.String(), "job", "--", "true").code)
	require.Equal(t, 0, call(t, f.env, "run", "--crash-pause", pause.String(), "job", "--", "true").code)
	require.GreaterOrEqual(t, time.Since(killed), pause)

	require.Equal(t, 0, call(t, f.env, "run", "--wait", "0s", "--crash-pause", pause.String(), "job", "--", "true").code, "it was released")
	requireUsageError(t, call(t, f.env, "run", "--shared", "--crash-pause", pause.String(), "job", "--", "true"),
		"--shared and --crash-pause cannot be used together")
}

// Twenty hosts start a job one after the other, on two simulated days, while two of three servers restart empty. The
// job runs once a day.
func TestTwentyHostsRunAJobOnceADay(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	const (
		hosts  = 20
		apart  = 600 * time.Millisecond
		period = 20 * time.Second // nearly twice what it takes all hosts to come
	)

	f := fleetOf(t, "4s", "1s")
	log := filepath.Join(t.TempDir(), "log")
	job := script(t, "echo begin >>"+log+"; sleep 0.5; echo end >>"+log)
	next := time.NewTicker(apart)
	defer next.Stop()

	want := ""
	for day := range 2 {
		var all []func() int
		for i := range hosts {
			<-next.C
			host := process(t, f.env, "run", "--once-per", period.String(), "--quiet", "nightly", "--", job)
			require.NoError(t, host.Start())
			all = append(all, func() int {
				_ = host.Wait()
				return host.ProcessState.ExitCode()
			})

			switch i { // the first server's quarantine of 6 s is over when the second restarts empty
			case 5:
				require.NoError(t, f.servers[0].Restart(t.Context(), true))
			case 18:
				require.NoError(t, f.servers[1].Restart(t.Context(), true))
			}
		}

		codes := make(map[int]int)
		for _, wait := range all {
			codes[wait()]++
		}
		require.Equal(t, map[int]int{0: 1, 75: hosts - 1}, codes, "day %d", day)

		want += "begin\nend\n"
		text, err := os.ReadFile(log)
		require.NoError(t, err)
		require.Equal(t, want, string(text))

		// The second day begins once the period of the first run is over.
		if day == 0 {
			ran, err := os.Stat(log)
			require.NoError(t, err)
			time.Sleep(time.Until(ran.ModTime().Add(period + time.Second)))
		}
	}
}
