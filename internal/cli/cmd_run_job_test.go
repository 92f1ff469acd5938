package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/cli/crontab"
	"github.com/redlock-go/redlock/internal/cli/supervise"
	"github.com/redlock-go/redlock/internal/testing/posix"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// daily returns a schedule in UTC whose last tick was about 12 hours ago, so that no test meets the next one.
func daily() (schedule string, last time.Time) {
	last = time.Now().UTC().Add(-12 * time.Hour).Truncate(time.Hour)
	return fmt.Sprintf("TZ=UTC 0 %d * * *", last.Hour()), last
}

// job runs a line of sh under the name "job".
func (f *fleet) job(t *testing.T, line string, flags ...string) said {
	t.Helper()
	return run(t, f.env, slices.Concat([]string{"run"}, flags, []string{"job", "--", "sh", "-c", line})...)
}

// history returns the runs of "job".
func (f *fleet) history(t *testing.T) []recordJSON {
	t.Helper()
	var job jobJSON
	require.NoError(t, json.Unmarshal([]byte(call(t, f.env, "history", "--json", "job").out), &job))
	return job.Runs
}

// locker is a Locker on the servers of a longFleet.
func (f *fleet) locker(t *testing.T) *redlock.Locker {
	t.Helper()
	l, err := redlock.New(mustNodes(t, f), redlock.WithNodeTimeout(time.Second))
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// ranAt records a run of a job for a tick.
func (f *fleet) ranAt(t *testing.T, name string, tick time.Time) {
	t.Helper()
	lease, err := f.locker(t).Acquire(t.Context(), name, redlock.WithTick(tick))
	require.NoError(t, err)
	require.NoError(t, lease.MarkDone(t.Context()))
	require.NoError(t, lease.Release(t.Context()))
}

// run refuses an invalid schedule, time zone or --exit-failed, and flags that do not go together. The message names the flag or
// variable at fault.
func TestScheduleUsage(t *testing.T) {
	t.Parallel()
	for want, flags := range map[string][]string{
		`--schedule "@reboot": @reboot has no ticks`: {"--schedule", "@reboot"},
		`--schedule "": it needs 5 fields`:           {"--schedule", ""},
		`--time-zone "Berlin" is not a known`:        {"--schedule", "@daily", "--time-zone", "Berlin"},
		"the ? is in the month field":                {"--schedule", "0 3 * * ? *"},
		"--once-per is 0":                            {"--once-per", "0s"},
		"--time-zone needs --schedule":               {"--time-zone", "UTC"},
		"--shared and --schedule":                    {"--schedule", "@daily", "--shared"},
		"--exit-failed 256":                          {"--exit-failed", "256"},
	} {
		r := (&fleet{}).job(t, "true", flags...)
		require.Equal(t, exitUsage, r.code, r.err)
		require.Contains(t, r.err, want)
	}
	require.Contains(t, (&fleet{env: []string{"REDLOCK_SCHEDULE=daily"}}).job(t, "true").err, `REDLOCK_SCHEDULE "daily": this is systemd's`)
	require.Contains(t, (&fleet{env: []string{"TZ=JST-9"}}).job(t, "true", "--schedule", "@daily").err, `TZ "JST-9" is not a known`)
}

// A tick has one run. The host that runs it reports the ticks that had none, also with --exit-held 0.
func TestRunOnceForEachTick(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	schedule, last := daily()
	cron := []string{"--schedule", schedule, "--wait", "1m", "--exit-held", "0", "--label", "host 1"}
	f.ranAt(t, "job", last.AddDate(0, 0, -3))
	r := f.job(t, "echo $REDLOCK_TICK", cron...)
	require.Equal(t, stamp(last)+"\n", r.out)
	require.Contains(t, r.err, "ticks of a job were missed")
	require.Equal(t, said{}, f.job(t, "echo again", cron...))
	require.Equal(t, exitHeld, f.job(t, "echo again", "--schedule", schedule).code)

	require.Regexp(t, `^TICK +START +END +OUTCOME +WHO\n`+cell(last)+` .* succeeded +host 1\n[- ]+missed 2 ticks +-\n.* succeeded +\S+ pid \d+\n$`, call(t, f.env, "history", "job").out)
	runs := f.history(t)
	require.Equal(t, recordJSON{
		Label: "host 1", Host: runs[0].Host, Tick: last, Start: runs[0].Start, End: runs[0].End, Outcome: redlock.RunSucceeded, Missed: 2, Previous: last.AddDate(0, 0, -3),
	}, runs[0])
	require.Contains(t, call(t, f.env, "inspect", "job").out, "\noutcome: succeeded; tick "+stamp(last)+"; 2 ticks missed before it; run since ")

	f.ranAt(t, "quiet", last.AddDate(0, 0, -3))
	require.Equal(t, said{}, run(t, f.env, "run", "--schedule", schedule, "--quiet", "quiet", "--", "true"))
	require.Regexp(t, `^NAME .*\njob .* succeeded +- +host 1\nquiet .*\n$`, call(t, f.env, "ls", "--jobs").out)
	var listed struct{ Jobs []jobJSON }
	require.NoError(t, json.Unmarshal([]byte(call(t, f.env, "ls", "--jobs", "--json", "j*").out), &listed))
	require.Equal(t, []jobJSON{{Name: "job", Runs: runs[:1]}}, listed.Jobs)
	require.Equal(t, said{out: "no job matching \"x*\" has a recorded run\n"}, call(t, f.env, "ls", "--jobs", "x*"))
	require.Equal(t, exitFailed, call(t, f.env, "history", "other").code)
}

// The retry of a failed job does not read as a success.
func TestSkipAfterAFailedRun(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := longFleet(t)
	retry := func(flags ...string) said { return f.job(t, "echo ran", append(flags, "--once-per", "12h")...) }
	require.Equal(t, 3, f.job(t, "exit 3", "--once-per", "12h").code)
	for code, flags := range map[int][]string{
		75: {"--exit-held", "0"}, 4: {"--exit-held", "4"}, 5: {"--exit-done", "5"}, 6: {"--exit-done", "5", "--exit-failed", "6"}, 0: {"--exit-failed", "0"},
	} {
		r := retry(flags...)
		require.Equal(t, code, r.code, "%q", flags)
		require.Regexp(t, `that run failed \(exit code 3\); .*redlock reset job --yes; with --rerun`, r.err)
	}
	require.Equal(t, said{code: 75}, retry("--exit-done", "0", "--quiet"))
	require.Regexp(t, `(?s)"kind": "done".*"status": 75,\s+"outcome": "failed"`, retry("--json").err)
	require.Regexp(t, `\nlast run: .*\noutcome: failed \(exit code 3\); period 12h0m0s; run since \S+\nperiod: \S+ left; redlock reset job --yes ends it\n`, call(t, f.env, "inspect", "job").out)
}

// onEachServer returns a line for a job that sends a command to all servers of f.
func (f *fleet) onEachServer(command string) string {
	var line []string
	for _, addr := range f.addrs() {
		line = append(line, fmt.Sprintf("redis-cli -u redis://%s %s >/dev/null", addr, command))
	}
	return strings.Join(line, "; ")
}

func TestRun_ReportsWhyAnOutcomeWasNotRecorded(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	fill := func(f *fleet) string { return f.onEachServer("config set maxmemory 1") }
	needReplicas := func(f *fleet) string { return f.onEachServer("config set min-replicas-to-write 1") }
	for name, c := range map[string]struct {
		fault func(*fleet) string
		flag  string
		code  int
		want  string
	}{
		"full memory":      {fill, "--quiet", 0, "succeeded.*OOM"},
		"a failed job":     {fill, "--rerun", 3, "failed.*OOM"},
		"too few replicas": {needReplicas, "--exit-held=0", 0, "succeeded.*NOREPLICAS"},
		"dead servers":     {killServers, "--quorum-wait=1s", 0, "succeeded.*127.0.0.1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := longFleet(t)

			r := f.job(t, fmt.Sprint(c.fault(f), "; exit ", c.code), "--once-per=1h", c.flag)
			require.Equal(t, c.code, r.code, r.err)
			require.Regexp(t, "too few nodes recorded.*"+c.want, r.err)
			require.Equal(t, 1, strings.Count(r.err, "too few nodes recorded"), r.err)
		})
	}
}

func TestNothingAdvisesToRepeatALostRun(t *testing.T) {
	t.Parallel()
	schedule, last := daily()
	f := longFleet(t)
	l := f.locker(t)
	lease, err := l.Acquire(t.Context(), "job", redlock.WithTick(last), redlock.WithOncePer(time.Hour))
	require.NoError(t, err)
	require.NoError(t, l.Break(t.Context(), "job", lease.Token()))
	require.NoError(t, l.Close())
	require.ErrorIs(t, lease.Err(), redlock.ErrLost)

	for _, flag := range []string{"--schedule=" + schedule, "--once-per=1h"} {
		r := f.job(t, "true", flag, "--exit-held=0")
		require.Equal(t, exitHeld, r.code)
		require.Contains(t, r.err, "may have finished")
		require.NotRegexp(t, "fail|--schedule|--rerun|reset", r.err)
	}

	require.Equal(t, redlock.RunLost, f.history(t)[0].Outcome)
	require.Contains(t, call(t, f.env, "history", "job").out, "may have finished")
	require.Contains(t, call(t, f.env, "inspect", "job").out, "may have finished")
}

// With --rerun a tick is repeated until a run succeeds, and every try is recorded with its cause.
func TestRunRerun_RecordsEachOutcomeUntilASuccess(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	schedule, _ := daily()
	rerun := []string{"--schedule", schedule, "--rerun"}
	require.Equal(t, 137, f.job(t, "kill -9 $$", rerun...).code)
	require.Equal(t, "failed (signal 9 (killed))", f.history(t)[0].result())
	wait, pid, _ := started(t, f, "trap 'exit 0' TERM; while :; do sleep 0.01; done", rerun...)
	require.NoError(t, posix.Kill(pid, syscall.SIGTERM))
	require.Zero(t, wait(), "the command decides what a forwarded signal means")
	require.Equal(t, "succeeded", f.history(t)[0].result())
	require.Equal(t, exitHeld, f.job(t, "true", rerun...).code)
}

// A command that is stopped at --max-hold has failed even if it exits with 0. One that had ended before has not, although
// redlock notices its end only after the limit.
func TestOutcomesAtMaxHold(t *testing.T) {
	testmain.Long(t)
	t.Parallel()

	const limit = 2 * time.Second
	for _, c := range []struct {
		name, text string
		all        bool
		code       int
		result     string
	}{
		{"stopped", "trap 'exit 0' TERM; while :; do sleep 0.01; done", false, exitLost, "failed (stopped at --max-hold 2s)"},
		{"ended", "until [ -e END ]; do sleep 0.01; done", false, 0, "succeeded"},
		{"ended with all", "until [ -e END ]; do sleep 0.01; done &", true, 0, "succeeded"},
		{"background stopped", "sleep 100 &", true, exitLost, "failed (stopped at --max-hold 2s)"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			f, end := longFleet(t), filepath.Join(t.TempDir(), "end")
			wait, pid, _ := started(t, f, strings.ReplaceAll(c.text, "END", end), "--once-per", "1h", "--rerun", "--max-hold", limit.String(), fmt.Sprint("--all=", c.all))

			// redlock is suspended until the limit has passed. Meanwhile the commands that wait for the file end.
			require.NoError(t, posix.Kill(pid, posix.SIGSTOP))
			require.NoError(t, os.WriteFile(end, nil, 0o600))
			time.Sleep(limit)
			require.NoError(t, posix.Kill(pid, posix.SIGCONT))

			require.Equal(t, c.code, wait())
			require.Equal(t, c.result, f.history(t)[0].result())
		})
	}
}

// A command that succeeded while redlock was suspended is no failure, although the watchdog has sent TERM meanwhile.
func TestRun_SucceedsIfTheCommandEndedWhileRedlockWasSuspended(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f, end := fleetOf(t, "6s", "1s"), filepath.Join(t.TempDir(), "end")
	wait, pid, _ := started(t, f, "until [ -e "+end+" ]; do sleep 0.01; done", "--once-per", "1h", "--rerun", "--grace", "3s")
	require.NoError(t, posix.Kill(pid, posix.SIGSTOP))
	require.NoError(t, os.WriteFile(end, nil, 0o600))
	time.Sleep(3300 * time.Millisecond)
	require.NoError(t, posix.Kill(pid, posix.SIGCONT))
	require.Zero(t, wait())
	require.Equal(t, "succeeded", f.history(t)[0].result())
}

// A signal that comes with the grant leaves the period to the next host, and frees the lock also from --hold-at-least.
func TestRun_WithdrawsAGrantThatCoincidesWithASignal(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	l := f.locker(t)
	lease, err := l.Acquire(t.Context(), "job", redlock.WithOncePer(time.Hour), redlock.WithMinHold(10*time.Second))
	require.NoError(t, err)
	var errs strings.Builder
	c := &runCmd{Name: "job", HoldAtLeast: duration(10 * time.Second)}
	err = c.abortWait(&app{ctx: t.Context(), stderr: &errs}, l, lease, supervise.SignalError(syscall.SIGTERM))
	require.Equal(t, exitError(143), err)
	require.Empty(t, errs.String())
	require.Equal(t, said{out: "ran\n"}, f.job(t, "echo ran", "--once-per", "1h", "--wait", "2s"))
}

// Hosts that a hung run keeps out report it, even with --exit-held 0.
func TestOverdueHolder(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := longFleet(t)
	lease, err := f.locker(t).Acquire(t.Context(), "job", redlock.WithLabel("hung"), redlock.WithTick(time.Now().Add(-time.Hour)))
	require.NoError(t, err)
	defer func() { _ = lease.Release(t.Context()) }()
	waiter := process(t, append(slices.Clone(f.env), "REDLOCK_EXIT_HELD=0"), "run", "--once-per", "2s", "job", "--", "true")
	errs, err := waiter.StderrPipe()
	require.NoError(t, err)
	require.NoError(t, waiter.Start())
	t.Cleanup(func() {
		_ = waiter.Process.Kill()
		_ = waiter.Wait()
	})
	line := make([]byte, 512)
	n, err := errs.Read(line)
	require.NoError(t, err)
	require.Regexp(t, `still waiting: "job" is held since \S+ by hung, and no run began in this period; .*--max-hold`, string(line[:n]))

	cron := []string{"--wait", "0s", "--exit-held", "0"}
	for want, flags := range map[string][]string{
		"no run began in this period":      {"--once-per", "1s"},
		"no run began for this tick":       {"--schedule", "* * * * * *"},
		"far longer than --max-hold 100ms": {"--max-hold", "100ms", "--ttl", "1s"},
	} {
		r := f.job(t, "true", append(flags, cron...)...)
		require.Zero(t, r.code)
		require.Regexp(t, "by hung, .*"+want, r.err)
		require.Equal(t, said{}, f.job(t, "true", slices.Concat(flags, cron, []string{"--quiet"})...))
	}
	require.Equal(t, said{}, f.job(t, "true", append(cron, "--max-hold", "1h")...))
}

// A holder is overdue at the tick after its own, after the period of --once-per, or far beyond --max-hold. A holder whose start
// time is unknown is never overdue.
func TestWhyOverdue(t *testing.T) {
	hourly, err := crontab.Parse("@hourly", time.UTC)
	require.NoError(t, err)
	noon := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

	for i, c := range []struct {
		cmd        runCmd
		since, now time.Duration // after noon
		overdue    bool
	}{
		{runCmd{}, 0, 100 * time.Hour, false},
		{runCmd{schedule: hourly}, 0, 59 * time.Minute, false},
		{runCmd{schedule: hourly}, 0, time.Hour, true},
		{runCmd{schedule: hourly}, -30 * time.Second, 59 * time.Minute, false},
		{runCmd{schedule: hourly}, -2 * time.Minute, time.Second, true},
		{runCmd{OncePer: duration(time.Hour)}, 0, 59 * time.Minute, false},
		{runCmd{OncePer: duration(time.Hour)}, 0, 61 * time.Minute, true},
		{runCmd{MaxHold: duration(time.Hour)}, 0, 119 * time.Minute, false},
		{runCmd{MaxHold: duration(time.Hour)}, 0, 121 * time.Minute, true},
		{runCmd{MaxHold: duration(time.Second)}, 0, 10 * time.Second, false},
	} {
		require.Equal(t, c.overdue, c.cmd.whyOverdue(noon.Add(c.since), noon.Add(c.now), 10*time.Second) != "", "row %d", i)
		require.Empty(t, c.cmd.whyOverdue(time.Time{}, noon, 0), "a token without a time")
	}
}

// Skips that drop a run are printed with exit code 0, and ordinary ones are not.
func TestRun_PrintsASkipThatDropsARun(t *testing.T) {
	for _, c := range []struct {
		err  error
		want string
	}{
		{&redlock.DoneError{Name: "job", Outcome: redlock.RunSucceeded}, `^$`},
		{&redlock.DoneError{Name: "job", Outcome: redlock.RunSucceeded, OffSchedule: true}, `redlock reset job --yes; .* dropped: use --schedule`},
	} {
		a := &app{flags: &grammar{}}
		cmd := &runCmd{Name: "job", ExitDone: pointerTo(0)}
		require.Equal(t, exitError(0), cmd.exitWith(a, c.err))
		require.Regexp(t, c.want, a.finalError.String())
	}
	require.Equal(t, `redlock reset --yes -- '-it'\''s '`, resetLine("-it's "))
	require.Equal(t, `redlock reset --yes -- $'-it\'s\\\u202e\n'`, resetLine("-it's\\\u202e\n"))
}

// reset ends the period of --once-per, so that the job runs again, and the history notes it. It needs --yes, and changes
// nothing while the lock is held.
func TestReset(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	monthly := func() said { return f.job(t, "echo ran", "--once-per", "360h") }
	require.Equal(t, said{out: "ran\n"}, monthly())
	requireUsageError(t, call(t, f.env, "reset", "job"), "add --yes to confirm")
	release := f.hold(t, "job")
	r := call(t, f.env, "reset", "job", "--yes", "--wait", "0s")
	require.Equal(t, exitHeld, r.code)
	require.Regexp(t, `nothing was reset: "job" is held since \S+ by somebody`, r.err)
	release()
	require.Equal(t, exitHeld, monthly().code)
	require.Equal(t, said{out: "job: ended the period\n"}, call(t, f.env, "reset", "job", "--yes"))
	r = call(t, f.env, "reset", "job", "--yes")
	require.Equal(t, exitFailed, r.code)
	require.Contains(t, r.out, "nothing to end")
	require.Equal(t, said{out: "ran\n"}, monthly())
	require.Equal(t, "succeeded, reset", f.history(t)[1].result())
	require.JSONEq(t, `{"name": "job", "period": true, "crash_pause": false, "future_tick": false, "time_zone": false}`, call(t, f.env, "reset", "job", "--yes", "--json").out)
}

func TestHistory_MarksTheRunsOfAQuarantineAsUncertain(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	require.Zero(t, f.job(t, "true", "--once-per", "1h").code)

	for _, addr := range f.addrs() {
		admin := redis.NewClient(&redis.Options{Addr: addr})
		require.NoError(t, errors.Join(admin.Del(t.Context(), "redlock:seal:lock:").Err(), admin.Close()))
	}

	r := call(t, f.env, "history", "job")
	require.Equal(t, exitNoQuorum, r.code)
	require.Contains(t, r.out, "succeeded")
	require.Contains(t, r.err, "these runs are uncertain")
	require.Regexp(t, `(?s)"succeeded".*"error".*uncertain`, call(t, f.env, "history", "--json", "job").out)
}

// The server has the policy of most hosted services, and evicts all that it may.
func TestRun_KeepsItsRecordOnAFullServer(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	require.Zero(t, f.job(t, "true", "--once-per", "1h").code)

	for _, addr := range f.addrs() {
		admin := redis.NewClient(&redis.Options{Addr: addr})
		require.NoError(t, admin.Do(t.Context(), "CONFIG", "SET", "maxmemory-policy", "volatile-lru").Err())
		require.NoError(t, admin.Do(t.Context(), "CONFIG", "SET", "maxmemory", "1").Err())
		require.Eventually(t, func() bool { return admin.Exists(t.Context(), "redlock:r:lock:job").Val() == 0 }, time.Minute, 10*time.Millisecond)
		require.NoError(t, errors.Join(admin.Do(t.Context(), "CONFIG", "SET", "maxmemory", "0").Err(), admin.Close()))
	}

	r := f.job(t, "echo ran", "--once-per", "1h", "-n")
	require.Equal(t, exitHeld, r.code, r.err)
	require.Contains(t, r.err, "was run already in this period")
}

func TestResetEndsACrashPause(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := longFleet(t)
	l := f.locker(t)
	lease, err := l.Acquire(t.Context(), "job", redlock.WithCrashPause(time.Hour))
	require.NoError(t, err)
	defer func() { _ = lease.Release(t.Context()) }()
	require.NoError(t, l.Break(t.Context(), "job", lease.Token()))
	f.free(t)
	require.Contains(t, call(t, f.env, "inspect", "job").out, "\ncrash marker: ")
	next := func() said { return f.job(t, "echo ran", "--crash-pause", "1h", "--wait", "2s") }
	require.Regexp(t, `^redlock: "job" is paused after a crash for another \S+, or until redlock reset job --yes\n$`, next().err)
	r := f.job(t, "echo ran", "--crash-pause", "1h", "--once-per", "1h", "--wait", "2s", "--exit-held", "0")
	require.Regexp(t, "is paused after a crash .*, and no run began in this period", r.err)
	require.Contains(t, call(t, f.env, "inspect", "job").out, "\ncrash pause: ")
	require.Contains(t, call(t, f.env, "inspect", "--json", "job").out, `"crash_pause_left"`)
	require.Equal(t, said{out: "job: ended the crash pause\n"}, call(t, f.env, "reset", "job", "--yes"))
	require.Equal(t, said{out: "ran\n"}, next())
}

func TestNoResetIsAdvisedAfterALostRun(t *testing.T) {
	for outcome, isAdvised := range map[redlock.Outcome]bool{redlock.RunFailed: true, redlock.RunLost: false} {
		var out strings.Builder
		(&app{stdout: lineWriter{&out}}).printObstacles(&jobJSON{Name: "job", PeriodLeft: "1h", Runs: []recordJSON{{Outcome: outcome}}})
		require.Equal(t, isAdvised, strings.Contains(out.String(), "reset"), outcome)
	}
}
