//go:build unix

package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/chaos/testbed"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// step is the shell command that logs one step of a hold.
const step = `echo "job $CHAOS_CLIENT.1" >>"$CHAOS_LOG"`

// underChaos runs a shell script as the program, on one server.
func underChaos(t *testing.T, script string, flags ...string) said {
	t.Helper()
	testmain.NeedRedis(t)
	args := append([]string{"chaos", "--self-hosted", "1", "--ttl", "1s", "--max-ttl", "1s"}, flags...)
	return run(t, []string{"TMPDIR=" + t.TempDir()}, append(args, "--", "sh", "-c", script)...)
}

func TestChaos_ReportsTwoHoldersForAProgramWithoutALock(t *testing.T) {
	dir := t.TempDir()
	page := filepath.Join(dir, "report.html")
	r := underChaos(t, `echo hello; while `+step+`; do sleep 0.02; done`, "--scenario", "long-work", "--html", page, "--keep", dir)
	require.Equal(t, 1, r.code, r.err)
	require.Regexp(t, `(?m)^long-work +two holders +0.0 s +the work ends within the TTL$`, r.out)
	require.Regexp(t, `long-work: two holders of "job"\n.* s +client\d holds "job"\n.* s +client\d holds "job"\n`+
		`  to run it again: redlock chaos --self-hosted 1 --scenario long-work --ttl 1s --max-ttl 1s -- sh -c 'echo hello; `, r.out)
	require.Contains(t, r.err, "played long-work (1 of 1)")
	html, err := os.ReadFile(page)
	require.NoError(t, err)
	require.Contains(t, string(html), "client2 holds &#34;job&#34;")
	require.FileExists(t, filepath.Join(dir, "long-work", "client1.out"))
	for _, kept := range []string{"long-work/log.txt", "history.jsonl"} {
		again := call(t, nil, "chaos", "--judge", filepath.Join(dir, kept))
		require.Equal(t, 1, again.code, again.err)
		require.Contains(t, again.out, `two holders of "job"`, kept)
	}
}

func TestChaosSaysWhatIsWrongWithAProgram(t *testing.T) {
	for script, says := range map[string]string{
		`exit 3`: "ended (exit status 3)",
		`true`:   "it must lock again and again",
		`echo I have the lock >>"$CHAOS_LOG"; sleep 60`:          `"I have the lock", is not LOCK HOLD [FENCING-TOKEN]`,
		`echo job $$ >>"$CHAOS_LOG"; sleep 60`:                   "HOLD must be $CHAOS_CLIENT, a dot",
		`yes | tr -d '\n' | head -c 9000 >>$CHAOS_LOG; sleep 60`: "end each line with a newline",
	} {
		r := underChaos(t, `printf 'Traceback:\n\tline \033[2J\n' >&2; sleep 0.1; `+script, "--scenario", "long-work")
		require.Equal(t, 1, r.code, script)
		require.Contains(t, r.err, says)
		require.Contains(t, r.err, "\n    Traceback:\n        line \\x1b[2J", "its output is shown, as text")
		require.Empty(t, r.out)
	}
	var out failureJSON
	require.NoError(t, json.Unmarshal([]byte(underChaos(t, "echo boom >&2; exit 3", "--json").out), &out))
	require.Contains(t, out.Error.Text, "boom")
}

func TestChaosPassesNoProgramWithoutEvidence(t *testing.T) {
	testmain.Long(t)
	const lock = `until [ "$(redis-cli -u redis://$REDLOCK_NODES set job 1 nx)" = OK ]; do sleep 0.1; done; `

	for name, c := range map[string]struct{ scenario, script, says string }{
		"it never locks":     {"pause", `echo waiting >&2; sleep 600`, "the program never locked"},
		"one line for each":  {"pause", `while n=$((n+1)); do echo job $CHAOS_CLIENT.$n >>$CHAOS_LOG; sleep 0.1; done`, "has only one line"},
		"one burst":          {"pause", step + `;` + step + `; sleep 600`, "and then no more"},
		"it truncates":       {"long-work", lock + `while ` + step + `; do sleep 0.3; : >$CHAOS_LOG; sleep 0.3; done`, "open it for appending"},
		"a lock without TTL": {"crash", lock + `while ` + step + `; do sleep 0.02; done`, "crash: never free"},
		"no rival asks for its key": {
			"crash", `cli="redis-cli -u redis://$REDLOCK_NODES/5"; until [ "$($cli dbsize)" = 0 ] && [ "$($cli set job 1 nx)" = OK ]; do sleep 0.1; done; ` +
				`while ` + step + `; do sleep 0.02; done`,
			"NOTHING SHOWN: scenario crash: no other client acquired the lock",
		},
		"its key cannot be deleted": {
			"crash", `redis-cli -u redis://$REDLOCK_NODES acl setuser default -del; ` + lock + `while ` + step + `; do sleep 0.02; done`,
			"could not delete its keys to find out why: NOPERM",
		},
		"a lock elsewhere": {
			"restart", `flock "$(dirname $CHAOS_LOG)/lock" timeout --foreground 2 sh -c 'while ` + step + `; do sleep 0.02; done'; sleep 600`,
			"the clients do not lock on the servers in $REDLOCK_NODES",
		},
		"two lines for each": {"pause", lock + `while n=$((n+1)); do echo job $CHAOS_CLIENT.$n >>$CHAOS_LOG; sleep 2; echo job $CHAOS_CLIENT.$n >>$CHAOS_LOG; done`,
			"NOTHING SHOWN: scenario pause: holds of two lines"},
		"its log is buffered": {"pause", lock + `yes job $CHAOS_CLIENT.1 | dd bs=4200 count=1 iflag=fullblock >>$CHAOS_LOG; sleep 600`, "the log is buffered"},
		"it floods the log":   {"long-work", lock + `exec yes "job $CHAOS_CLIENT.$(printf %2000s | tr ' ' x)" >>$CHAOS_LOG`, "pause between its steps"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			r := underChaos(t, c.script, "--scenario", c.scenario)
			require.Equal(t, 1, r.code)
			require.Contains(t, r.out+r.err, c.says)
		})
	}
}

func TestChaos_KeepsItsResultsIfTheProgramExitsInOneScenario(t *testing.T) {
	dir := t.TempDir()
	page := filepath.Join(dir, "report.html")
	script := `redis-cli -u redis://$REDLOCK_NODES config get maxmemory-policy | grep lru && exit 3; while ` + step + `; do sleep 0.02; done`
	r := underChaos(t, script, "--scenario", "long-work,eviction", "--html", page, "--keep", dir)
	require.Equal(t, 1, r.code, r.err)
	require.Regexp(t, `(?m)^long-work +two holders .*\neviction +nothing shown \(1\) .*\n\(1\) client\d ended \(exit status 3\)`, r.out)
	require.Contains(t, r.out, "volatile-lru", "the program's last words")
	require.Contains(t, r.out, "bugs     long-work: a correct lock would pass")
	require.FileExists(t, page)
	require.FileExists(t, filepath.Join(dir, "eviction", "log.txt"))
}

func TestChaos_KeepsItsResultsIfTheProgramExitsUnderRandomFaults(t *testing.T) {
	testmain.Long(t)
	job := `"` + os.Args[0] + `" run job -- timeout 4 sh -c 'while echo "job $CHAOS_CLIENT.$$" >>"$CHAOS_LOG"; do sleep 0.05; done'; sleep 600`
	r := underChaos(t, `[ $CHAOS_CLIENT != client3 ] || exit 3; `+job, "--scenario", "crash", "--for", "5s", "--ttl", "4s", "--max-ttl", "4s", "--node-timeout", "1s")
	require.Equal(t, 1, r.code, r.err)
	require.Regexp(t, `(?s)crash +no overlap seen.*NOTHING SHOWN: under the random faults, client3 ended`, r.out)
}

func TestChaos_AdvisesASingleServerIfAProgramNeverLocks(t *testing.T) {
	const advice = "pass --self-hosted 1"
	require.Contains(t, underChaos(t, "exit 3", "--scenario", "pause", "--self-hosted", "2").err, advice)
	require.Contains(t, underChaos(t, "exit 3", "--for", "2s", "--self-hosted", "2").err, advice)
	require.NotContains(t, underChaos(t, "exit 3", "--scenario", "pause").err, advice)
}

func TestChaosFitsItsTableIn80Columns(t *testing.T) {
	long := strings.Repeat("some words ", 20)
	var rows []chaos.Row
	for i, name := range chaos.ScenarioNames() {
		rows = append(rows, chaos.Row{
			Name: name, Verdict: chaos.Violated, Violations: []chaos.Violation{{Rule: judge.RuleFence}}, Breaks: long, Note: long + name,
			Cause: []chaos.Cause{chaos.Bug, chaos.PlainLock}[i%2], Counts: true,
		})
	}
	summary := new(chaosCmd).summary(&chaos.Result{Profile: chaos.Assume, Verdict: chaos.Violated, Scenario: rows[0].Name, Scenarios: rows})
	lines := append(scenarioTable(rows, 80), wrapLastColumn(summary, 80)...)
	for _, line := range lines {
		require.LessOrEqual(t, len(line), 80, line)
	}
	text := strings.Join(lines, "\n")
	require.Equal(t, 40*len(rows), strings.Count(text, "words"), "no word is cut")
	require.Regexp(t, `(?s)bugs +long-work, cut-off,.*limits +pause, crash,`, text)
}

func TestChaos_InjectsItsFaultIntoALongHoldNotABriefOne(t *testing.T) {
	testmain.Long(t)
	brief := `printf 'queue %s.0\n' $CHAOS_CLIENT $CHAOS_CLIENT >>"$CHAOS_LOG"; sleep 0.3; `
	job := `"` + os.Args[0] + `" run job -- timeout 8 sh -c 'while echo "job $CHAOS_CLIENT.$$" >>"$CHAOS_LOG"; do sleep 0.05; done'; sleep 600`
	r := underChaos(t, brief+job, "--scenario", "crash", "--ttl", "4s", "--max-ttl", "4s", "--node-timeout", "1s")
	require.Equal(t, 0, r.code, r.out+r.err)
}

// A service may exit when it has lost its lock.
func TestChaos_LetsTheHolderExitAfterAFault(t *testing.T) {
	testmain.Long(t)
	job := `timeout 8 sh -c 'while echo "job $CHAOS_CLIENT.$$" >>"$CHAOS_LOG"; do sleep 0.05; done'`
	r := underChaos(t, `while :; do "`+os.Args[0]+`" run job -- `+job+`; test $? = 124 || exit 9; done`, "--scenario", "cut-off", "--ttl", "4s", "--max-ttl", "4s", "--node-timeout", "1s")
	require.Equal(t, 0, r.code, r.out+r.err)
	require.Contains(t, r.out, "the holder ended after the fault (exit status 9)")
}

func TestChaos_PrintsNoPasswordOfTheUsersServer(t *testing.T) {
	server := redistest.Start(t, 1, redisproc.Options{})[0]
	admin := redistest.Admin(t, server)
	rights := strings.Replace(call(t, nil, "acl", "--server-version", "7.0").out, "PASSWORD", "S3cr3t/pw", 1)
	require.NoError(t, admin.Do(t.Context(), commandArgs(rights)...).Err())
	dir := t.TempDir()
	chaosOf := func(script string) said {
		return run(t, []string{"REDLOCK_PASSWORD=S3cr3t/pw"}, "--nodes", "redis://redlock@"+server.Addr(), "chaos", "--scenario", "long-work", "--ttl", "1s",
			"--keep", dir, "--", "sh", "-c", script, "S3cr3t/pw")
	}
	_, advice, found := strings.Cut(chaosOf("true").err, "ACL SETUSER NAME")
	require.True(t, found)
	require.NoError(t, admin.Do(t.Context(), commandArgs("ACL SETUSER redlock"+advice)...).Err())

	for script, says := range map[string]string{
		`echo $REDLOCK_NODES a b c >>$CHAOS_LOG; sleep 60`:             "(a password)",
		`echo $REDLOCK_NODES; printf %1975s | tr ' ' x; exit 3`:        "exit status 3",
		`echo $REDLOCK_NODES; while ` + step + `; do sleep 0.02; done`: "done' …",
	} {
		r := chaosOf(script)
		require.Contains(t, r.out+r.err, says)
		require.NotRegexp(t, `S3cr3t|Fpw`, r.out+r.err)
	}
	kept, err := filepath.Glob(filepath.Join(dir, "client*.out"))
	require.NoError(t, err)
	require.NotEmpty(t, kept)
	for _, name := range kept {
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		require.NotContains(t, string(text), "S3cr3t")
	}
	require.Zero(t, admin.DBSize(t.Context()).Val())
}

// commandArgs returns the words of a Redis command.
func commandArgs(command string) (args []any) {
	for word := range strings.FieldsSeq(command) {
		args = append(args, word)
	}
	return args
}

func TestChaos_CleansUpAfterAHangupOrABrokenPipe(t *testing.T) {
	testmain.Long(t)
	for _, isHangup := range []bool{true, false} {
		server := redistest.Start(t, 1, redisproc.Options{})[0]
		admin := redistest.Admin(t, server)
		cmd := process(t, []string{"TMPDIR=" + t.TempDir()}, "--nodes", server.Addr(), "chaos", "--scenario", "long-work,crash", "--ttl", "1s", "--max-ttl", "1s")
		progress, err := cmd.StderrPipe()
		require.NoError(t, err)
		require.NoError(t, cmd.Start())
		require.Eventually(t, func() bool { return admin.DBSize(t.Context()).Val() > 0 }, time.Minute, 10*time.Millisecond)
		if isHangup {
			require.NoError(t, cmd.Process.Signal(syscall.SIGHUP))
		} else {
			require.NoError(t, progress.Close())
		}
		_ = cmd.Wait()
		require.True(t, cmd.ProcessState.Exited(), cmd.ProcessState)
		require.Zero(t, admin.DBSize(t.Context()).Val())
	}
}

func TestChaosLeavesNoProcessOfAProgram(t *testing.T) {
	if _, err := os.Stat("/proc/self"); err != nil {
		t.Skip("only Linux shows the variables of other processes")
	}
	pids := filepath.Join(t.TempDir(), "pids")
	r := underChaos(t, `timeout 600 sh -c 'echo $$ >>`+pids+`; while `+step+`; do sleep 0.02; done'`, "--scenario", "long-work")
	require.Contains(t, r.out, "two holders", r.err)
	text, err := os.ReadFile(pids)
	require.NoError(t, err)
	for word := range strings.FieldsSeq(string(text)) {
		pid, err := strconv.Atoi(word)
		require.NoError(t, err)
		require.Eventually(t, func() bool {
			stat, _ := os.ReadFile("/proc/" + word + "/stat")
			return syscall.Kill(pid, 0) != nil || strings.Contains(string(stat), ") Z ")
		}, time.Minute, 10*time.Millisecond)
	}
}

// chaos --judge exits with 0 for a log that shows exclusion. It exits with 1 and says why for a file that has a violation,
// shows nothing, or cannot be parsed.
func TestChaosJudgesAFile(t *testing.T) {
	for text, c := range map[string]struct {
		code int
		says string
	}{
		"j a.1\nj a.1\nj b.1\nj b.1\nj a.1\n":                                {0, "no violation"},
		"j a.1\nj a.1\nj b.1\nj b.1\nj a.1\nj a.1\n":                         {1, "two holders of \"j\"\n  lines 1 to 5  a holds \"j\"\n  lines 3 to 3  b holds \"j\"\n"},
		"j a.1 2\nj a.1 2\nj \x1b.1 1\nj \x1b.1 1\n":                         {1, `\x1b holds "j" with the fencing token 1`},
		"j a.1\nj b.1\nj b.1\nj a.1\n":                                       {1, "NOTHING SHOWN: holds of two lines cannot show two holders"},
		"10:00:00 j a.1\n":                                                   {1, "write nothing before LOCK, such as a time"},
		"j a.1\nj a.1\nj a.2\nj a.2\n":                                       {1, "NOTHING SHOWN: no lock passed"},
		`{"c":"a","k":"acquire","n":"j","t":"x","s":0,"e":1,"o":"ok","u":9}`: {1, "NOTHING SHOWN: no lock passed"},
		"": {1, "NOTHING SHOWN: the file has no hold"},
		"j a.1\n2026-01-01 10:00:00 INFO lock taken \n": {1, "cannot be judged: line 2 of the log"},
	} {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, "log"), []byte(text), 0o600))

		r := call(t, nil, "chaos", "--judge", filepath.Join(dir, "log"), "--html", filepath.Join(dir, "report.html"))
		require.Equal(t, c.code, r.code, text)
		require.Contains(t, r.out+r.err, c.says)
	}

	require.Contains(t, call(t, nil, "chaos", "--judge", "/no/such/log").err, "no such file")
	require.Contains(t, call(t, nil, "chaos", "--judge", "-", "--json").out, `"verdict": "nothing shown"`)
}

// chosen returns the Config of a command line, which may end in a program.
func chosen(t *testing.T, env []string, line string) (*chaosCmd, chaos.Config) {
	t.Helper()
	flags, program, dashes := strings.Cut(line, "-- ")
	a, cmd := parse(t, env, append([]string{"chaos"}, strings.Fields(flags)...)...)
	a.command, a.dashes = strings.Fields(program), dashes
	a.adjustDefaults()
	_, err := cmd.prepare(a)
	require.NoError(t, err)
	return cmd, cmd.chosen
}

func TestChaosChoosesScenariosAndRandomFaults(t *testing.T) {
	for line, want := range map[string]string{
		"": "all random", "--seed 7": "all random", "--for 10m": "all random",
		"--for 30s": "random", "--faults delay": "random", "--profile beyond": "random",
		"--scenario pause,crash": "pause crash", "--scenario pause --for 5s": "pause random",
		"-- sh": "all", "--for 2m -- sh": "all random", "--for 5s -- sh": "random",
	} {
		_, cfg := chosen(t, nil, line)
		parts := cfg.Scenarios
		if !cfg.ScenariosOnly {
			parts = append(parts, "random")
		}
		require.Equal(t, want, strings.Join(parts, " "), line)
	}
}

// chaos passes the user's lock settings to the program and repeats them in the replay command, which hides secrets. It ignores
// a long REDLOCK_TTL, and says that it does not use --list-version.
func TestChaosUsesTheUsersSettings(t *testing.T) {
	_, cfg := chosen(t, nil, "")
	require.Zero(t, cfg.TTL+cfg.MaxTTL)
	_, cfg = chosen(t, []string{"REDLOCK_MAX_TTL=3s"}, "")
	require.Equal(t, []time.Duration{3 * time.Second, 3 * time.Second}, []time.Duration{cfg.TTL, cfg.MaxTTL})

	_, cfg = chosen(t, []string{"REDLOCK_TTL=2h"}, "")
	require.Zero(t, cfg.TTL, "a run would take hours")

	cmd, _ := chosen(t, nil, "--ttl 30s --node-timeout 1s --best-effort --prefix a: --scenario pause -- sh x.py --password hush --password=hush --api-key=hush TOKEN=hush redis://:hush@h it's")
	require.Equal(t, "redlock chaos --self-hosted 5 --scenario pause --ttl 30s --max-ttl 10s --node-timeout 1s --best-effort --prefix=a: "+
		`-- sh x.py --password … --password=… --api-key=… TOKEN=… … 'it'\''s'`, cmd.replayCommand(&chaos.Result{Nodes: 5, Deployment: testbed.Masters}))

	r := underChaos(t, `echo $REDLOCK_TTL $REDLOCK_MAX_TTL $CHAOS_TTL $CHAOS_HOLD $REDLOCK_PREFIX $REDLOCK_BEST_EFFORT $REDLOCK_NODE_TIMEOUT "[$REDLOCK_LIST_VERSION]"`,
		"--scenario", "pause", "--ttl", "2500ms", "--best-effort", "--prefix", "shop:", "--node-timeout", "90ms", "--list-version", "2")
	require.Contains(t, r.err, "2.5s 1s 2.5 5 shop: true 90ms []")
	require.Contains(t, r.err, "chaos does not use --list-version")
}

func TestChaosUsesCacheMode(t *testing.T) {
	testmain.NeedRedis(t)
	inherited := []string{"REDLOCK_CACHE_MODE=true", "TMPDIR=" + t.TempDir()}
	cmd, _ := chosen(t, inherited, "--scenario eviction")
	out := &chaos.Result{Nodes: 5, Deployment: testbed.Masters, Scenario: "eviction"}
	require.Equal(t, "redlock chaos --self-hosted 5 --scenario eviction --cache-mode", cmd.replayCommand(out))
	require.Contains(t, cmd.facts(out)[1][1], ", cache mode")

	const script = `echo "mode $REDLOCK_CACHE_MODE"`
	require.Contains(t, underChaos(t, script, "--scenario", "pause", "--cache-mode").err, "mode true")
	r := run(t, inherited, "chaos", "--self-hosted", "1", "--scenario", "pause", "--cache-mode=false", "--", "sh", "-c", script)
	require.Contains(t, r.err, "mode false")
}

func TestChaosSaysThatKeysMayBeLeft(t *testing.T) {
	server := redistest.Start(t, 1, redisproc.Options{})[0]
	r := run(t, []string{"TMPDIR=" + t.TempDir()}, "--nodes", server.Addr(), "chaos", "--scenario", "pause", "--",
		"sh", "-c", "redis-cli -u redis://"+server.Addr()+" acl setuser default -scan")
	require.Regexp(t, `notice: keys with the prefix chaos-\w+: may be left on `+server.Addr(), r.err)
}

func TestChaosNamesTheRedisThatAFailoverNeeds(t *testing.T) {
	dir := t.TempDir()
	testmain.WriteProgram(t, filepath.Join(dir, "redis-server"), "#!/bin/sh\necho 'Redis server v=6.0.16 sha=00000000:0'\n")
	for _, as := range []string{"sentinel", "cluster", "endpoint"} {
		r := run(t, []string{"PATH=" + dir}, "chaos", "--as", as, "--scenario", "failover")
		require.Equal(t, 1, r.code)
		require.Contains(t, r.err, "need Redis 7 or newer")
	}
}

func TestChaos_FindsKeysOnTheUsersServerWithoutScan(t *testing.T) {
	testmain.Long(t)
	server := redistest.Start(t, 1, redisproc.Options{})[0]
	const script = `redis-cli -u redis://$REDLOCK_NODES acl setuser default -scan
		until [ "$(redis-cli -u redis://$REDLOCK_NODES set ${REDLOCK_PREFIX}job 1 nx)" = OK ]; do sleep 0.1; done
		while ` + step + `; do sleep 0.02; done`
	r := run(t, []string{"TMPDIR=" + t.TempDir()}, "--nodes", server.Addr(), "chaos", "--scenario", "crash", "--ttl", "1s", "--max-ttl", "1s", "--", "sh", "-c", script)
	require.Contains(t, r.out, "crash: never free", r.err)
}
