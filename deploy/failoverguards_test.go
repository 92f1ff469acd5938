package deploy

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file runs sentinel/planned-failover.sh beside other failovers, and on groups that would come to harm.

// longPause is the command with which the script pauses a master that has a long down-after-milliseconds.
const longPause = "client pause 10000"

// toSameServer begins a command of before for the server that the script is about to call.
const toSameServer = `redis-cli -h "$4" -p "$6" >/dev/null `

// asAdmin are the options of redis-cli for a user admin without a password.
const asAdmin = " --no-auth-warning --user admin --pass any"

// cliOf begins a command of before for this server.
func cliOf(s *redisproc.Server) string { return "redis-cli -u redis://" + s.Addr() + " " }

// forSentinels turns a variable of before into one for the script's calls to sentinels.
func forSentinels(variable string) string {
	return strings.Replace(variable, "REDIS_CLI", "SENTINEL_CLI", 1)
}

func (g *plannedGroup) requireRefusal(why string, env ...string) {
	g.t.Helper()
	code, out := g.failOver(env...)
	require.Equal(g.t, notOrdered, code, out)
	require.Contains(g.t, out, why)
}

// isPaused reports whether the first master holds back a PUBLISH, which it also takes as a replica.
func (g *plannedGroup) isPaused() bool {
	app := redis.NewClient(&redis.Options{Addr: g.Master.Addr(), Protocol: 2, MaxRetries: -1, ReadTimeout: time.Second})
	defer app.Close()
	err := app.Publish(g.t.Context(), "news", "").Err()
	if err != nil {
		require.ErrorContains(g.t, err, "timeout")
	}
	return err != nil
}

// stallFailovers keeps the sentinels from changing these replicas, so that a failover stays in progress.
func (g *plannedGroup) stallFailovers(replicas []*redisproc.Server) {
	g.tell(replicas, "acl setuser default -slaveof -replicaof")
}

// awaitShown waits until the first sentinel's reply to a command has some text so many times.
func (g *plannedGroup) awaitShown(text string, times int, command ...any) {
	g.t.Helper()
	sentinel := redistest.Admin(g.t, g.Sentinels[0])
	require.EventuallyWithT(g.t, func(c *assert.CollectT) {
		reply := fmt.Sprint(sentinel.Do(g.t.Context(), command...).Val())
		require.Equal(c, times, strings.Count(reply, text), "%q in %s", text, reply)
	}, redisproc.Patience, 20*time.Millisecond)
}

func TestPlannedFailoverRefusesAServerThatIsListedTwice(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := startPlannedGroup(t, 0)
	g.tell(g.Sentinels[:1], "sentinel debug info-period 200")
	g.tell(g.Sentinels[:1], "sentinel config set resolve-hostnames yes")
	g.tell(g.Sentinels[:1], "sentinel config set announce-hostnames yes")

	// This is another name of 127.0.0.1. Unlike localhost, it never leads to an IPv6 address.
	g.tell(g.Replicas[:1], "config set replica-announce-ip 127.1")
	replica := redistest.Admin(t, g.Replicas[0])
	require.EqualValues(t, 1, replica.ClientKillByFilter(t.Context(), "type", "master").Val(), "only a new link announces the name")
	runID := replica.InfoMap(t.Context(), "server").Item("Server", "run_id")
	g.awaitShown(runID, 2, "sentinel", "replicas", "main")

	g.requireRefusal("lists one server twice")
}

func TestPlannedFailoverRefusesASentinelInTiltMode(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := startPlannedGroup(t, 0)
	g.tell(g.Sentinels[:1], "sentinel debug tilt-period 60000 tilt-trigger 1")
	g.awaitShown("sentinel_tilt:1", 1, "info", "sentinel")

	g.requireRefusal("TILT")
}

func TestPlannedFailoverBesideOneThatHasOnlyPaused(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := startPlannedGroup(t, 0)
	g.allowLongPause()

	// The script reads the master's clock just before it pauses.
	g.requireRefusal("paused already", g.before(" time", toSameServer+longPause+" write"))
	require.True(t, g.isPaused())
}

func TestPlannedFailoverNeedsNoRightToRunScripts(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := startPlannedGroup(t, 0)
	g.allowLongPause()
	g.tell(append([]*redisproc.Server{g.Master}, g.Replicas...), "acl setuser admin on nopass +@all -@scripting")

	code, out := g.failOver("REDIS_CLI=redis-cli" + asAdmin)
	require.Zero(t, code, out)
}

func TestPlannedFailoverBesideOneAtTheSameSentinel(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := startPlannedGroup(t, 0)
	g.allowLongPause()
	g.stallFailovers(g.Replicas)

	g.requireRefusal("INPROG", forSentinels(g.before("failover main", `redis-cli "$@" >/dev/null 2>&1`)))
	require.True(t, g.isPaused())
}

func TestPlannedFailoverBesideOneAtAnotherSentinel(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := startPlannedGroup(t, 0)
	g.allowLongPause()
	g.stallFailovers(g.Replicas)

	g.requireRefusal("has begun meanwhile", g.before(longPause, cliOf(g.Sentinels[1])+"sentinel failover main"))
	require.True(t, g.isPaused())

	g.tell([]*redisproc.Server{g.Master}, "client unpause")
	g.requireRefusal("shows another failover")
	require.False(t, g.isPaused(), "a run that sees the failover in its checks begins no pause")
}

func TestPlannedFailoverBesideOneThatHasFinished(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := startPlannedGroup(t, 0)
	g.allowLongPause()
	_, port, err := net.SplitHostPort(g.sentinel)
	require.NoError(t, err)

	g.requireRefusal("has replaced the master", g.asLastCheck("sentinel/planned-failover.sh 127.0.0.1 "+port+" main"))
	require.False(t, g.isPaused(), "no failover needs the pause of a replica")
}

func TestPlannedFailoverBesideAPlainOneThatHasFinished(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := startPlannedGroup(t, 0)
	g.allowLongPause()
	plain := fmt.Sprintf("%[1]s failover main; while %[1]s master main | grep -q in_progress; do sleep 0.1; done", cliOf(g.Sentinels[0])+"sentinel")

	// The old master stays one, and all replicas seem to have caught up, so only the epoch shows the failover.
	g.tell(append([]*redisproc.Server{g.Master}, g.Replicas...), "acl setuser admin on nopass +@all")
	g.stallFailovers([]*redisproc.Server{g.Master})
	caughtUp := g.before("info replication", `redis-cli "$@" | grep -v slave_repl_offset; echo slave_repl_offset:1000000000; exit`)

	g.requireRefusal("has begun meanwhile", g.asLastCheck(plain), caughtUp+asAdmin)
}

// asLastCheck returns the variable with which the script runs a shell command in place of redlock check --seal.
func (g *plannedGroup) asLastCheck(command string) string {
	dir := g.t.TempDir()
	testmain.WriteProgram(g.t, dir+"/redlock", `#!/bin/sh
PATH=${PATH#*:}
[ "$2" = --seal ] || exec redlock "$@"
`+command)
	return "PATH=" + dir + ":" + g.host.dir + ":" + os.Getenv("PATH")
}

func TestPlannedFailoverUnpausesIfItsOwnFailoverFails(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := startPlannedGroup(t, 0)
	g.allowLongPause()

	code, out := g.failOver(g.before(" replicaof ", "exit 1"))
	require.Equal(t, unfinished, code, out)
	require.False(t, g.isPaused())
}

// A ping between the promotion and the demotion would cost every other server a full sync.
func TestPlannedFailoverStopsPingsOnlyWhileItRuns(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	const setting = "repl-ping-replica-period"
	for name, c := range map[string]struct {
		rights, atDemotion, period string
		code                       int
	}{
		"it succeeds":           {"+config", "true", "2000000000", 0},
		"it stops early":        {"+config", "exit 1", "2000000000", unfinished},
		"it may not use CONFIG": {"-config", "true", "7", 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := startPlannedGroup(t, 0)
			g.allowLongPause()
			servers := append([]*redisproc.Server{g.Master}, g.Replicas...)
			g.tell(servers, "config set "+setting+" 7")
			g.tell(servers, "acl setuser admin on nopass ~* &* +@all "+c.rights)
			seen := filepath.Join(t.TempDir(), "period")

			code, out := g.failOver(g.before(" replicaof ", cliOf(g.Master)+"config get "+setting+" >"+seen+"; "+c.atDemotion) + asAdmin)
			require.Equal(t, c.code, code, out)
			require.NotContains(t, out, setting)
			require.Equal(t, []string{setting, c.period}, strings.Fields(read(t, seen)))
			require.Equal(t, "7", redistest.Admin(t, g.Master).ConfigGet(t.Context(), setting).Val()[setting])
		})
	}
}

func TestPlannedFailoverWaitsForTheSentinelToFinish(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := startPlannedGroup(t, 0)
	g.allowLongPause()
	g.tell(g.Sentinels[:1], "sentinel debug info-period 200 slave-reconf-timeout 60000")
	g.tell(g.Replicas[:1], "config set replica-priority 0")
	g.awaitShown("slave-priority 0", 1, "sentinel", "replicas", "main")
	g.tell(g.Sentinels[:1], "sentinel debug info-period 10000")
	g.stallFailovers(g.Replicas[:1])

	code, out := g.failOver("VOTE_WAIT=6")
	require.Equal(t, unfinished, code, out)
	require.Contains(t, out, "the sentinel has not finished")
}

// lostWrite ends the pause, and writes. The old master takes the write even if no replica is left to it.
const lostWrite = toSameServer + "config set min-replicas-to-write 0; " + toSameServer + "client unpause; " + toSameServer + "incr orders"

func TestPlannedFailoverJudgesWritesByTheOffsets(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	// These stand in for the old master's INFO after its demotion, since no command times a ping or a sync.
	unsynced := func(bytesAhead int) string {
		return fmt.Sprintf(`redis-cli -p "$successor" info replication | tr -d '\r' | awk -F : '
			/^master_replid2/ { print "master_replid:" $2 }
			/^second_repl_offset/ { print "master_repl_offset:" $2 - 1 + %d }'`, bytesAhead)
	}
	for name, c := range map[string]struct {
		words, command string
		warns          bool
	}{
		"a write":        {" replicaof ", lostWrite, true},
		"a ping":         {"info replication", asOldMaster(unsynced(len("*1\r\n$4\r\nping\r\n"))), false},
		"a short write":  {"info replication", asOldMaster(unsynced(len("*1\r\n$7\r\nflushdb\r\n"))), true},
		"a partial sync": {"info replication", asOldMaster(`redis-cli -p "$successor" info replication`), false},
		"a full sync":    {"info replication", asOldMaster(`redis-cli -p "$successor" info replication | grep -v replid2`), true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := startPlannedGroup(t, 0)
			g.allowLongPause()

			code, out := g.failOver("OLD="+g.Master.Addr(), g.before(c.words, c.command))
			require.Zero(t, code, out)
			require.Equal(t, c.warns, strings.Contains(out, "writes may be lost"), out)
		})
	}
}

// asOldMaster returns a command of before that answers for the server at $OLD, once that follows the port $successor.
func asOldMaster(command string) string {
	return `successor=$(redis-cli "$@" | tr -d '\r' | sed -n 's/^master_port://p')
		if [ "$4:$6" = "$OLD" ] && [ -n "$successor" ]; then ` + command + `; exit; fi`
}
