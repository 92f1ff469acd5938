package docs

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/posix"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// fleet are the servers redis1 to redis6 of the pages, and a shell that has redlock and an ssh to them.
type fleet struct {
	servers map[string]*redisproc.Server
	dir     string
	address *strings.Replacer // of each server, for its name on the pages
}

func newFleet(t *testing.T) *fleet {
	t.Helper()
	f := &fleet{servers: make(map[string]*redisproc.Server), dir: withRedlock(t)}
	var names []string
	for i, s := range redistest.Start(t, 6, redisproc.Options{}) {
		name := fmt.Sprint("redis", i+1)
		f.servers[name] = s
		names = append(names, name+":6379", s.Addr())
	}
	f.address = strings.NewReplacer(names...)
	const ssh = "#!/bin/sh\ncd \"${0%/*}\"\necho \"$*\" >orders\ncat done\n"
	testmain.WriteProgram(t, filepath.Join(f.dir, "ssh"), ssh)
	for _, pipe := range []string{"orders", "done"} {
		require.NoError(t, posix.Mkfifo(filepath.Join(f.dir, pipe), 0o600))
	}
	go f.obey(t)
	t.Cleanup(func() { _ = os.WriteFile(filepath.Join(f.dir, "orders"), nil, 0) })
	return f
}

// obey does what ssh is asked for, until it is asked for nothing.
func (f *fleet) obey(t *testing.T) {
	for {
		order, err := os.ReadFile(filepath.Join(f.dir, "orders"))
		if err != nil || len(order) == 0 {
			return
		}
		host, what, _ := strings.Cut(string(order), " ")
		said := ""
		if strings.Contains(what, "restart") {
			if err := f.servers[host].Restart(t.Context(), true); err != nil {
				said = err.Error()
			}
		} else {
			f.servers[host].Kill()
		}
		_ = os.WriteFile(filepath.Join(f.dir, "done"), []byte(said), 0)
	}
}

// follow runs lines as a page has them, to the first that fails.
func (f *fleet) follow(t *testing.T, lines string) string {
	t.Helper()
	return sh(t, f.dir, f.dir, "set -e\n"+f.address.Replace(lines), "REDLOCK_MAX_TTL=2s", "REDLOCK_NODE_TIMEOUT=800ms")
}

const (
	three = "export REDLOCK_NODES=redis1:6379,redis2:6379,redis3:6379\nredlock init --force\n"
	sound = "until redlock check >/dev/null; do sleep 0.1; done\nredlock run --wait 0s job -- echo locked\n"

	// In replicated, redis2 replicates redis1, on which a job has run. remembered ends well if the job's record has moved too.
	replicated = "export REDLOCK_NODES=redis1:6379\nredlock init --force\nredlock run --once-per 1h daily -- true\n" +
		"redis-cli -u redis://redis1:6379 CONFIG SET repl-diskless-sync-delay 0\n" +
		"redis-cli -u redis://redis2:6379 REPLICAOF $(echo redis1:6379 | tr : ' ')\n" +
		"until redis-cli -u redis://redis2:6379 INFO | grep -q link_status:up; do sleep 0.1; done\n"
	promoted   = "redis-cli -u redis://redis2:6379 REPLICAOF NO ONE\n"
	remembered = "redlock run --wait 1m job -- echo locked\nredlock run --once-per 1h --exit-done 0 daily -- false\n"
)

// recipes are the blocks that need only servers and the command.
var recipes = []struct{ page, heading, before, after, says string }{
	{"operations", "Restarting servers", three, sound, "locked"},
	{"operations", "Replacing a server", three + "ssh redis3 systemctl disable --now redis-server\n", sound, "locked"},
	{"operations", "Adding nodes or changing the max TTL", "REDLOCK_NODES=redis1:6379 redlock init --force\n", sound, "locked"},
	{"operations", "Moving to other or fewer servers", three, sound, "locked"},
	{"operations", "Moving to a copy", replicated, remembered, "retired: no client counts its vote any more"},
	{"operations", "If the copy is retired too", replicated + "redlock init --retire redis1:6379\n" +
		"until redis-cli -u redis://redis2:6379 GET redlock:seal:lock: | grep -q retired; do sleep 0.1; done\n" + promoted,
		"export REDLOCK_NODES=redis2:6379\n" + remembered, "locked"},
	{"operations", "After losing most servers", three + "for s in redis2 redis3; do ssh $s systemctl disable --now redis-server; done\n", sound, "locked"},
	{"operations", "Retiring a server that stays up", three, "redlock check || true\n", "the node was retired from its list"},
	{"operations", "Health check", three, "", "ROUND TRIP"},
	{"quarantine", "Starting the quarantine early", three + "ssh redis2 systemctl restart redis-server\n", "", "sealed now; its quarantine ends in"},
	{"operations", "Holders and waiters", three + "redlock run backup -- ", "", "backup"},
	{"deploying", "Preparing new servers", "", "redlock run --wait 0s job -- echo locked\n", "locked"},
	{"deploying", "A Redis that is also a cache", "export REDLOCK_NODES=redis1:6379\n", "redlock run --wait 0s job -- echo locked\n", "locked"},
	{"deploying", "Switching to cache mode", three + "redlock run --once-per 1h daily -- true\n", sound + "redlock run --once-per 1h --exit-done 0 daily -- false\n", "locked"},
	{"quarantine", "Changing the max TTL", "export REDLOCK_MAX_TTL=3s\n" + three, sound, "locked"},
	{"performance", "Performance and capacity", three + "export REDLOCK_FOR=100ms REDLOCK_CALLERS=2\n", "", "3 nodes of yours"},
	{"deploying", "ACL and TLS", "", "", "ACL SETUSER redlock"},
	{"operations", "Breaking a lock", three + "redlock run backup -- sleep 100 2>lost &\nuntil redlock inspect backup >/dev/null; do sleep 0.1; done\n",
		"wait $! || grep -o 'lost (broken)' lost\n", "lost (broken)"},
	{"command-line", "Running a command", three, "echo all three ran", "all three ran"},
	{"operations", "Job history", three + "redlock run --schedule @daily nightly -- true\n", "", "succeeded"},
	{"operations", "Ending a period or a crash pause", three + "redlock run --once-per 12h nightly -- true\n", "redlock run --once-per 12h nightly -- echo again\n", "ended the period\nagain"},
	{"command-line", "Several holders at once", three, "", "the only writer"},
	{"scheduled-jobs", "Two jobs under one lock", three, "", "pruned under repository"},
	{"command-line", "The command's environment", three + "echo >password\n", "", "migrated"},
	{"redsync", "Prepare the servers", "", "", "the nodes are sealed"},
}

// TestRecipes follows the recipes of the operators' pages to their ends, as they stand there.
func TestRecipes(t *testing.T) {
	testmain.Long(t)
	const token = `"$(redlock inspect backup | sed -n 's/.* by \(.*\), .* left.*/\1/p')"`
	for _, c := range recipes {
		t.Run(c.heading, func(t *testing.T) {
			t.Parallel() // they wait most of the time
			block := blockUnder(t, c.page, c.heading)
			block = strings.NewReplacer("--token TOKEN", "--token "+token, "/etc/redlock.password", "password",
				"/usr/local/bin/backup", "true", "/usr/local/bin/scheduler", "true", "./migrate.sh", "echo migrated",
				"/usr/local/bin/prune", "sh -c 'echo pruned under $REDLOCK_NAME'").Replace(block)
			said := newFleet(t).follow(t, c.before+block+c.after)
			require.Contains(t, said+strings.Join(strings.Fields(said), " "), c.says) // check wraps its lines
		})
	}
}

// The command with which reconfigure advises to retire a new node works as it is printed, for each kind of address.
func TestAdviceToRetireWorksAsPrinted(t *testing.T) {
	testmain.Long(t)
	advice := regexp.MustCompile(`(redlock init --retire .*)\), and repeat this command.* docs/operations.md#moving-to-a-copy`)
	for kind, start := range map[string]func(*testing.T) string{
		"plain":      func(*testing.T) string { return "redis2:6379" },
		"a database": func(*testing.T) string { return "redis://redis2:6379/3" },
		"endpoint":   func(*testing.T) string { return "redis+endpoint://redis2:6379/3" },
		"Sentinel": func(t *testing.T) string {
			return "redis+sentinel://" + strings.Join(locktest.StartGroup(t).Addrs(), ",") + "/main?db=3"
		},
		"Cluster": func(t *testing.T) string {
			return "redis+cluster://" + locktest.StartCluster(t, 3, 0).Masters[0].Addr()
		},
	} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			f := newFleet(t)
			to := "'" + start(t) + "'"
			const redlock = `redlock --prefix "Jo's app:" `
			move := redlock + "--list-version 1 reconfigure --from redis1:6379 --to " + to

			refusal := f.follow(t, redlock+"--nodes redis1:6379 init --force\n"+redlock+"--nodes "+to+" init --force\n! "+move)
			require.Regexp(t, advice, refusal)

			require.Contains(t, f.follow(t, advice.FindStringSubmatch(refusal)[1]+"\n"+move), "the new list is active")
		})
	}
}
