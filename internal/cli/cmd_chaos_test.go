package cli

import (
	"cmp"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos"
	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/testbed"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// requireExpectedResult requires a run with grants and faults, and with the result that its profile expects.
func requireExpectedResult(t *testing.T, r said) chaos.Result {
	t.Helper()
	require.Equal(t, 0, r.code, "%s\n%s", r.err, r.out)
	var out chaos.Result
	require.NoError(t, json.Unmarshal([]byte(r.out), &out))
	require.Positive(t, out.Grants)
	require.NotEmpty(t, out.Faults)
	return out
}

func TestChaos_SelfHosted(t *testing.T) {
	testmain.Long(t)
	newFleet(t) // only to fail or skip where there is no redis-server
	page := filepath.Join(t.TempDir(), "chaos.html")
	r := run(t, nil, "--json", "chaos", "--for", "4s", "--seed", "5", "--clients", "2", "--html", page, "--keep", filepath.Dir(page))
	out := requireExpectedResult(t, r)
	require.FileExists(t, filepath.Join(out.Kept, "history.jsonl"))
	require.Equal(t, chaos.Clean, out.Verdict)
	require.Equal(t, uint64(5), out.Seed)
	require.Equal(t, 5, out.Nodes)
	require.Positive(t, out.LocalHandovers, "workers share a process")
	require.Empty(t, r.err)
	html, err := os.ReadFile(page)
	require.NoError(t, err)
	require.Contains(t, string(html), "--self-hosted 5 --for 4s --profile assume --seed 5 --clients 2")
}

func TestChaos_OnTheUsersNodes(t *testing.T) {
	testmain.Long(t)
	f := newFleet(t)
	r := run(t, f.env, "--nodes", strings.Join(f.addrs(), ","), "chaos", "--for", "4s", "--clients", "2")
	require.Equal(t, 0, r.code, "%s\n%s", r.err, r.out)
	require.Contains(t, r.out, "no violation")
	require.Contains(t, r.out, "3 nodes of yours")
	for i := range f.servers {
		require.NotEmpty(t, f.seal(t, i), "their seal stands")
	}
}

// holdsForever is a program whose holder neither releases nor renews during a run, and whose other copy asks again and
// again. So a fault that frees the lock makes two holders whenever it strikes, and nothing else does. The TTL is
// not that of the run's seal, so the lock has a prefix of its own.
const holdsForever = `while sleep 0.05; do
	"$0" run --prefix own: --ttl 1h --max-ttl 1h --wait 0s job -- sh -c 'while echo "job $CHAOS_CLIENT.$$" >>"$CHAOS_LOG"; do sleep 0.02; done'
done`

func TestChaos_DetectsViolationsUnderTheBeyondProfile(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	r := run(t, nil, "--json", "chaos", "--self-hosted", "3", "--for", "8s", "--profile", "beyond", "--seed", "1", "--clients", "2",
		"--node-timeout", "2s", "--keep", t.TempDir(), "--", "sh", "-c", holdsForever, os.Args[0])
	out := requireExpectedResult(t, r)
	require.Equal(t, chaos.Violated, out.Verdict)
	require.NotEmpty(t, out.Violations)
}

func TestChaos_UsesTheNodeFaultCommandButOmitsItFromTheReplay(t *testing.T) {
	a, cmd := parse(t, nil, "--nodes", "a:1,b:1,c:1", "chaos", "--allow-node-faults", "docker $REDLOCK_ACTION n$REDLOCK_INDEX")
	cfg, err := cmd.config(a)
	require.NoError(t, err)
	require.Equal(t, "docker $REDLOCK_ACTION n$REDLOCK_INDEX", cfg.NodeCommand)
	require.Equal(t, []string{"kill", "stop"}, cfg.NodeActions)
	cmd.chosen = cfg
	require.Contains(t, cmd.replayCommand(&chaos.Result{Theirs: true}), "--allow-node-faults … --node-faults kill,stop")
	require.NotContains(t, cmd.replayCommand(&chaos.Result{Theirs: true}), "docker")

	a, cmd = parse(t, nil, "--nodes", "a:1,b:1,c:1", "chaos", "--allow-node-faults", "x", "--node-faults", "stop")
	cfg, err = cmd.config(a)
	require.NoError(t, err)
	require.Equal(t, []string{"stop"}, cfg.NodeActions)
}

func TestChaos_DefaultsToThreeNodesForSentinelAndCluster(t *testing.T) {
	for args, nodes := range map[string]int{"": 5, "--as sentinel": 3, "--as cluster": 3, "--as cluster --self-hosted 5": 5} {
		a, cmd := parse(t, nil, append([]string{"chaos"}, strings.Fields(args)...)...)
		cfg, err := cmd.config(a)
		require.NoError(t, err)
		require.Equal(t, nodes, cfg.Nodes, args)
	}
	_, cmd := parse(t, nil, "chaos")
	require.Contains(t, cmd.replayCommand(&chaos.Result{Nodes: 3, Deployment: testbed.Sentinel}), "redlock chaos --self-hosted 3 --as sentinel --for")
}

func TestChaosFaultsCanBeChosen(t *testing.T) {
	a, cmd := parse(t, nil, "chaos", "--as", "cluster", "--faults", "backup,rolling_upgrade", "--upgrade-to", "sh")
	cfg, err := cmd.config(a)
	require.NoError(t, err)
	require.Equal(t, []fault.Kind{fault.Backup, fault.RollingUpgrade}, cfg.Faults)
	require.FileExists(t, cfg.UpgradeTo)
	require.Contains(t, cmd.replayCommand(&chaos.Result{Deployment: testbed.Cluster}), "--as cluster --faults backup,rolling_upgrade --upgrade-to sh")
	require.Contains(t, call(t, nil, "chaos", "--faults", "hope").err, "backlog_freed", "the error lists the names")
}

func TestChaosProgressIsALine(t *testing.T) {
	line := bar(chaos.Snapshot{Phase: "faults", Elapsed: 15 * time.Second, For: time.Minute, Grants: 120, Faults: 7, Active: 2})
	require.Equal(t, "██████░░░░░░░░░░░░░░░░░░  15 of 60 s, faults: 120 grants, 7 faults (2 now)", line)
	require.Contains(t, bar(chaos.Snapshot{Elapsed: time.Hour, For: time.Minute}), strings.Repeat("█", 24), "it may take longer than it was to")
}

// A run proves nothing about a fault that it never injected, so the result has to name that fault.
func TestChaos_ListsFaultsThatFailedOrWereNotInjected(t *testing.T) {
	out := &chaos.Result{FaultCounts: map[fault.Kind]int{fault.Reset: 1, fault.FlushAll: 0, fault.Delay: 0}}
	require.Equal(t, "; not injected: delay, flushall", faultNotes(out))
	require.Empty(t, faultNotes(&chaos.Result{FaultCounts: map[fault.Kind]int{fault.Reset: 1}}))
	failed := []chaos.FaultRecord{{Kind: fault.Reset}, {Kind: fault.Backup, Node: "group1", Error: "EOF\nits log"}}
	require.Equal(t, "; backup of group1 failed: EOF", faultNotes(&chaos.Result{Faults: failed}))
	require.Contains(t, faultNotes(&chaos.Result{NoClocks: "no compiler"}), "no compiler")
}

func TestChaos_RefusesBadFlags(t *testing.T) {
	// TWO and THREE stand for lists of sockets on which nothing listens, so a row that is accepted by mistake harms no server.
	socket := "unix://" + t.TempDir() + "/"
	two := socket + "a," + socket + "b"
	lists := map[string]string{"TWO": two, "THREE": two + "," + socket + "c"}
	const unusedNodeFaults = "only random faults and the scenario restart, on plain servers, use --allow-node-faults"

	for _, c := range []struct{ line, says string }{
		{"chaos --self-hosted=-1", "--self-hosted -1 must be from 1 to 15"},
		{"chaos --self-hosted 16", "--self-hosted 16 must be from 1 to 15"},
		{"chaos --for 1s", "--for 1s must be from 2s to 24h"},
		{"chaos --for 60", `--for: "60" is not a duration`},
		{"chaos --clients 0", "--clients 0 must be from 1 to 64"},
		{"chaos --profile hope", "--profile must be one of"},
		{"chaos --seed=-1", `--seed: expected a valid 64 bit uint but got "-1"`},
		{"--nodes TWO chaos --allow-node-faults true", "harms only a minority of your nodes, so it needs three"},
		{"--nodes THREE chaos --self-hosted 3", "--self-hosted and --nodes cannot be used together"},
		{"--nodes THREE chaos --profile beyond", "--profile beyond damages a majority of the nodes"},
		{"--nodes THREE chaos --profile beyond-clock --allow-node-faults true", "--profile beyond-clock damages a majority"},
		{"--nodes THREE chaos --allow-node-faults true --node-faults burn", `--node-faults must be one of "kill","stop"`},
		{"chaos --allow-node-faults true", "--allow-node-faults needs --nodes"},
		{"chaos --as hope", "--as must be one of"},
		{"chaos --faults hope", `"hope" is not a fault of this run`},
		{"chaos --faults master_added", `"master_added" is not a fault of this run`},
		{"chaos --as cluster --faults master_removed", "master_removed removes the master of master_added; choose both"},
		{"chaos --faults backup --profile beyond", "profile beyond has a fixed set of faults"},
		{"--nodes THREE chaos --faults backup", `"backup" is not a fault of this run`},
		{"chaos --upgrade-to sh", "a server to upgrade to needs the fault rolling_upgrade"},
		{"chaos --as cluster --upgrade-to /no/such/server", "--upgrade-to must name a server binary"},
		{"chaos --as cluster --upgrade-to sh --faults backup", "a server to upgrade to needs the fault rolling_upgrade"},
		{"--nodes THREE chaos --as cluster", "--as cluster is a topology for chaos to start"},
		{"chaos --as sentinel --profile beyond-clock", "--profile beyond-clock needs --as masters"},
		{"chaos --scenario hope", `"hope" is not a scenario`},
		{"chaos --scenario failover", "the scenario failover needs self-hosted servers with --as"},
		{"chaos --scenario bugs,failover", "the scenario failover needs self-hosted servers with --as"},
		{"chaos --scenario bugs --profile beyond", "--profile beyond expects two holders"},
		{"--nodes THREE chaos --scenario bugs --allow-node-faults true", unusedNodeFaults},
		{"chaos --scenario pause --profile beyond", "--profile beyond expects two holders"},
		{"--nodes THREE chaos --scenario restart", "the scenario restart needs plain servers"},
		{"--nodes THREE chaos --scenario delete-key --allow-node-faults true", unusedNodeFaults},
		{"--nodes THREE chaos --scenario pause --allow-node-faults true", unusedNodeFaults},
		{"--nodes THREE chaos --scenario restart,eviction --allow-node-faults true", "the scenario eviction needs self-hosted servers"},
		{"--nodes THREE chaos --cache-mode --faults evict_volatile", `"evict_volatile" is not a fault of this run`},
		{"chaos --faults evict_allkeys", `"evict_allkeys" is not a fault of this run`},
		{"chaos --cache-mode --best-effort", "--cache-mode cannot be combined with --best-effort"},
		{"chaos --cache-mode --profile beyond", "--profile beyond needs best effort, which cache mode refuses"},
		{"chaos --cache-mode --profile beyond-forget", "--profile beyond-forget needs best effort, which cache mode refuses"},
		{"chaos --cache-mode --profile beyond-delete", "but cache mode restores a deleted key"},
		{"chaos --ttl 50ms", "a TTL and a max TTL from 100ms to 1h, not 50ms and 10s"},
		{"chaos --max-ttl 2h", "a TTL and a max TTL from 100ms to 1h, not 10s and 2h0m0s"},
		{"chaos --", "give the program to test after --"},
		{"chaos ./worker", "unexpected argument ./worker; the program to test goes after --"},
		{"chaos -- /no/such/program", `the program cannot be run: exec: "/no/such/program"`},
		{"chaos --as cluster --scenario cut-off -- true", "the scenario cut-off needs plain servers or --as endpoint"},
		{"chaos --as cluster --faults delay -- true", `"delay" is not a fault of this run`},
		{"chaos --judge log -- true", "--judge reads a finished log, so it takes no program"},
		{"chaos --judge log --for 5s", "--judge reads a finished log, so it cannot be used with --for"},
	} {
		t.Run(c.line, func(t *testing.T) {
			var args []string
			for word := range strings.FieldsSeq(c.line) {
				args = append(args, cmp.Or(lists[word], word))
			}

			requireUsageError(t, call(t, nil, args...), c.says)
		})
	}

	t.Run("an unwritable report is refused before the run", func(t *testing.T) {
		r := call(t, nil, "chaos", "--html", "/no/such/folder/x.html")
		require.Equal(t, said{code: exitFailed, err: "redlock: open /no/such/folder/x.html.part: no such file or directory\n"}, r)
	})
}
