package chaos_test

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// trial is one scenario against the home-made lock of test/interop/peers.
type trial struct {
	servers, scenario string
	traits            string // the lock's bugs and harmless variations, as named in homemade.go
	before            string // shell commands that each copy of the program runs first
	want              string // the rule that is broken, or else the verdict; | separates choices
	note              string // a part of the row's note
}

const (
	passes       = string(chaos.Clean)
	twoHolders   = judge.RuleOverlap + "|" + judge.RuleTwice // which one depends on whether the holder's next check is due
	showsNothing = string(chaos.Nothing)
)

// Values of trial.before. isSlow delays every copy but client1. isIdle makes client2 send requests, but none for the
// lock. usesOneServer leaves the program only the first server.
const (
	isSlow = `[ $CHAOS_CLIENT = client1 ] || sleep 3`
	isIdle = `[ $CHAOS_CLIENT != client2 ] || exec redis-cli -u redis://$REDLOCK_NODES -r -1 -i 0.1 exists health`

	usesOneServer = `REDLOCK_NODES=${REDLOCK_NODES%%,*}`
)

// playTrials plays the trials side by side, since they mostly wait.
func playTrials(t *testing.T, ttl string, trials []trial) {
	t.Helper()
	dir := t.TempDir()
	command := filepath.Join(dir, "redlock")
	peers := filepath.Join(dir, "peers")
	build(t, ".", "./cmd/redlock", command)
	build(t, "test/interop", "./peers", peers)

	for _, c := range trials {
		t.Run(c.scenario+" "+c.traits+" "+c.before, func(t *testing.T) {
			t.Parallel()
			code, _, text := verdicts(t, command, "--self-hosted", c.servers, "--scenario", c.scenario, "--ttl", ttl, "--max-ttl", ttl,
				"--", "sh", "-c", c.before+"\nexec \"$0\" homemade "+c.traits, peers)
			var out chaos.Result
			require.NoError(t, json.Unmarshal([]byte(text), &out))
			require.Len(t, out.Scenarios, 1, text)

			row := out.Scenarios[0]
			got := string(row.Verdict)
			if len(row.Violations) > 0 {
				got = row.Violations[0].Rule
				// Every plain Redis lock fails these two scenarios. Any other violation is the fault of this lock.
				require.Equal(t, c.scenario == "restart" || c.scenario == "eviction", row.Cause == chaos.PlainLock, text)
				checkMarks(t, c, row.Violations[0].Requests)
			}

			require.Contains(t, strings.Split(c.want, "|"), got, text)
			require.Contains(t, row.Note, c.note)
			require.Equal(t, c.want == passes, code == 0, text)
		})
	}
}

// checkMarks checks that a story marks the message that the test has held back, and none if it has held back nothing.
func checkMarks(t *testing.T, c trial, requests []chaos.Request) {
	t.Helper()
	hasHeldRequest := slices.ContainsFunc(requests, func(q chaos.Request) bool { return q.SentMillis != 0 })
	hasHeldReply := slices.ContainsFunc(requests, func(q chaos.Request) bool { return q.ReceivedMillis != 0 })

	switch {
	case c.note == "before the DEL":
		require.True(t, hasHeldRequest, "%+v", requests)
	case c.note == "at the reply to SET":
		require.True(t, hasHeldReply, "%+v", requests)
	case c.scenario == "restart", c.scenario == "eviction":
		require.False(t, hasHeldRequest || hasHeldReply, "%+v", requests)
	}
}

// TestVerdictsRestOnEvidence runs programs that would pass or fail wrongly if a verdict depended on a race, or
// overlooked that the rival does not compete.
func TestVerdictsRestOnEvidence(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	lightQueue.join(t)

	playTrials(t, "4s", []trial{
		{"1", "restart", "asks", "", judge.RuleTwice, ""},
		{"1", "restart-aof", "asks", "", passes, ""},
		{"1", "eviction", "short-ttl asks", "", showsNothing, "a shorter TTL"},
		{"1", "eviction", "", isSlow, twoHolders, ""},
		{"1", "restart-aof", "", `sleep 5; ` + isSlow, passes, ""},
		{"3", "restart", "", `REDLOCK_NODES=$(echo $REDLOCK_NODES | cut -d , -f 2)`, showsNothing, "no key on the first server"},
		{"1", "eviction", "greedy", "", twoHolders, ""},
		{"1", "eviction", "", isIdle, showsNothing, "retry a refused lock"},
		{"1", "eviction", "retires", "", twoHolders, ""},
		{"1", "late-release", "plain-del rests asks", "", judge.RuleTwice, ""},
		{"3", "minority-waiter", "reachable", "", twoHolders, ""},
		{"1", "stall-release", "get-del", "", twoHolders, "before the DEL"},
		{"1", "stall-release", "", "", passes, "before the EVAL"},
		{"1", "lost-reply", "fail-open", "", twoHolders, ""},
		{"1", "late-grant", "elapsed patient", "", twoHolders, "at the reply to SET"},
		{"1", "crash-acquire", "setnx-expire", "", judge.RuleNeverFree, "between SETNX and PEXPIRE"},
		{"1", "stall-renewal", "get-set", "", twoHolders, "between GET and SET"},
		{"1", "stall-renewal", "retake", "", twoHolders, "resumed after the next lease"},
		{"1", "stall-acquire", "no-renew", "", twoHolders, "before the scenario's fault"},
		{"1", "crash", "always-expire", "", judge.RuleNeverFree, ""},
		{"1", "crash", "", "CHAOS_TTL=600", showsNothing, "no other client acquired"},
		{"1", "lost-reply", "blocks", "", passes, ""},
		{"1", "eviction", "blocks", "", twoHolders, ""},
	})
}

// The restart must be over within the lease. This lock halves the TTL, so it is given twice that of the other trials.
func TestALockWithAShorterTTLPassesARestartWithPersistence(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	lightQueue.join(t)

	playTrials(t, "8s", []trial{{"1", "restart-aof", "short-ttl", "", passes, ""}})
}

// TestClassicBugsAreFound checks the table of bugs in docs/design/chaos.md.
func TestClassicBugsAreFound(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	lightQueue.join(t)

	trials := []trial{
		{"1", "long-work", "greedy", isIdle, showsNothing, "no other client acquired"},
		{"1", "stall-release", "get-del", "CHAOS_TTL=60", showsNothing, "did not come free"},
		{"3", "stall-release", "get-del in-turn", "", twoHolders, "before the DEL"},
		{"3", "stall-release", "in-turn patient", "", passes, "on a minority of the servers"},
		{"1", "pause", "get-expire", "", passes, ""},
		{"3", "crash-acquire", "setnx-expire", "", judge.RuleNeverFree, ""},
		{"3", "crash-release", "get-del", "", passes, "before the DEL"},
		{"1", "stall-acquire", "setnx-expire", "", showsNothing + "|" + judge.RuleNeverFree, "did not come free"}, // a SETNX that times out leaves its key
	}

	// Each bug gets a control: the same lock without the bug must pass the same scenario.
	for _, c := range [][4]string{
		{"1", "late-release", "plain-del", "rests"},
		{"3", "stall-release", "get-del", "asks"},
		{"3", "late-grant", "elapsed", "patient"},
		{"1", "stall-acquire", "exists-set", "patient"},
		{"3", "stall-renewal", "get-set"},
		{"3", "stall-renewal", "retake"},
		{"1", "pause", "blind-renew"},
		{"1", "pause", "ignore-renew"},
		{"1", "pause", "host-token"},
		{"1", "cut-off", "ignore-error"},
		{"3", "minority-waiter", "process-token", "threads"},
		{"4", "minority-holder", "half"},
		{"3", "minority-waiter", "reachable"},
		{"1", "late-reply", "elapsed", "patient"},
		{"1", "lost-reply", "fail-open"},
		{"1", "lost-reply", "lost-reply"},
	} {
		servers, scenario, bug, habit := c[0], c[1], c[2], c[3]
		trials = append(trials, trial{servers, scenario, bug + " " + habit, "", twoHolders, ""})
		if control := (trial{servers, scenario, habit, "", passes, ""}); !slices.Contains(trials, control) {
			trials = append(trials, control)
		}
	}

	playTrials(t, "10s", trials)
}

// TestErrorPaths_AreTried plays a bug for each kind of failure and of standstill. The campaigns below have the variants.
func TestErrorPaths_AreTried(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	lightQueue.join(t)

	playTrials(t, "4s", []trial{
		{"3", "fail-renewal", "cleans-up", "", twoHolders, "on one server"},
		{"1", "fail-acquire", "fail-open retries", "", twoHolders, "at the SET"},
		{"1", "fail-release", "", "", passes, "at the EVAL"},
		{"1", "crash", "seconds", "", judge.RuleNeverFree, ""},
		{"1", "long-work", "wrong-token", "", judge.RuleNeverFree, ""},
		{"1", "long-work", "keeps", "", passes, "outlasted its hold"},
	})
}

// TestErrorPaths_BugsAreFound checks the rows of docs/design/chaos.md in which a request fails, and their controls.
func TestErrorPaths_BugsAreFound(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	lightQueue.join(t)

	playTrials(t, "10s", []trial{
		{"1", "lost-reply", "fail-open retries", "", twoHolders, ""},
		{"1", "fail-acquire", "del-on-error retries", "", twoHolders, "at the SET"},
		{"1", "fail-acquire", "setnx-expire", "", judge.RuleNeverFree, "at the PEXPIRE"},
		{"1", "fail-acquire", "early-watchdog", "", judge.RuleNeverFree, "the reply was lost"},
		{"3", "fail-renewal", "cleans-up retries", "", twoHolders, "on one server"},
		{"1", "fail-renewal", "ignore-error", "", twoHolders, "at the EVAL"},
		{"1", "fail-release", "renews-on", "", judge.RuleNeverFree, "at the EVAL"},

		{"1", "lost-reply", "exits retries", "", passes, ""},
		{"1", "fail-acquire", "exits", "", passes, "at the SET"},
		{"3", "fail-renewal", "retries", "", passes, "at the EVAL"},
		{"1", "fail-renewal", "", isIdle, showsNothing, "no other client"},
	})
}

// TestProgress_BugsAreToldFromHabits checks the rule of progress against locks that block by mistake, and on purpose.
func TestProgress_BugsAreToldFromHabits(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	lightQueue.join(t)

	playTrials(t, "10s", []trial{
		{"3", "long-work", "wrong-token", "", judge.RuleNeverFree, ""},
		{"3", "crash", "seconds", "", judge.RuleNeverFree, ""},
		{"1", "crash", "drops-ttl", "", judge.RuleNeverFree, ""},

		{"1", "long-work", "cools-down", "", passes, ""},
		{"1", "long-work", "silent host-token prepares", "", passes, ""},
		{"1", "crash", "adds", "", passes, ""},
	})
}

// TestProgress_EachChangeNamesItsBug plays a bug for each change of the rule of progress that TestErrorPaths_AreTried lacks, and
// one that only the ending shows.
func TestProgress_EachChangeNamesItsBug(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	lightQueue.join(t)

	playTrials(t, "4s", []trial{
		{"3", "minority-silent", "patient", "", judge.RuleNeedsAll, ""},
		{"3", "rolling-restart", "loads-once", "", judge.RuleStuck, ""},
		{"1", "cut-off", "stops-renewing", "", twoHolders, ""},
		{"3", "minority-dead", "", usesOneServer, showsNothing, "no minority to lose"},
	})
}

// TestProgress_ALockMustGoOn checks the rows of docs/design/chaos.md in which a lock stops working, and their controls.
func TestProgress_ALockMustGoOn(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	lightQueue.join(t)

	playTrials(t, "10s", []trial{
		{"5", "minority-dead", "needs-all", "", judge.RuleNeedsAll, ""},
		{"3", "minority-dead", "needs-last", "", judge.RuleNeedsAll, ""},
		{"3", "minority-dead", "renews-on-all", "", judge.RuleNeedsAll, ""},
		{"1", "rolling-restart", "frees-once", "", judge.RuleNeverFree, ""},
		{"3", "minority-silent", "needs-replies", "", judge.RuleNeedsAll, ""},
		{"1", "fail-release", "stays-locked", "", judge.RuleStuck, "at the EVAL"},
		{"1", "crash", "awaits-release", "", judge.RuleStuck, ""},

		{"3", "minority-dead", "greedy", "", passes, ""},
		{"5", "minority-silent", "", "", passes, ""},
		{"3", "minority-silent", "in-turn", "", showsNothing, "no time to work"},
		{"1", "rolling-restart", "exits", "", passes, ""},
		{"1", "pause", "retires", "", passes, "did not lock again"},
	})
}

// TestADefaultRunReportsEachBugOnce checks that a bug which fails many scenarios is blamed on only one of them.
func TestADefaultRunReportsEachBugOnce(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	heavyQueue.join(t)

	dir := t.TempDir()
	command := filepath.Join(dir, "redlock")
	peers := filepath.Join(dir, "peers")
	build(t, ".", "./cmd/redlock", command)
	build(t, "test/interop", "./peers", peers)

	for traits, want := range map[string][]string{
		"no-renew":            {"long-work"},
		"blind-renew get-del": {"pause", "stall-release"},
	} {
		_, _, text := verdicts(t, command, append([]string{"--self-hosted", "1", "--ttl", "6s", "--", peers, "homemade"}, strings.Fields(traits)...)...)
		var out chaos.Result
		require.NoError(t, json.Unmarshal([]byte(text), &out))

		var bugs []string
		for _, row := range out.Scenarios {
			if row.Cause == chaos.Bug {
				bugs = append(bugs, row.Name)
			}
		}
		require.Equal(t, want, bugs, text)
	}
}
