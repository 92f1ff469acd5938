package cli

import (
	"encoding/json"
	"flag"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/internal/testing/posix"
)

var update = flag.Bool("update", false, "write the golden files anew")

func TestHelpIsGolden(t *testing.T) {
	for _, cmd := range []string{"", "demo", "run", "elect", "inspect", "ls", "history", "top", "break", "reset", "init", "reconfigure", "check", "acl", "version", "bench", "chaos", "completion", "man", "help"} {
		args := []string{"--help"}
		if cmd != "" {
			args = []string{cmd, "--help"}
		}
		r := call(t, []string{"REDLOCK_PASSWORD=S3CRET"}, args...)
		require.Equal(t, 0, r.code, r.err)
		require.NotContains(t, r.out, "S3CRET")
		file := filepath.Join("testdata", "help"+cmd+".txt")
		if *update {
			require.NoError(t, os.WriteFile(file, []byte(r.out), 0o600))
		}
		want, err := os.ReadFile(file)
		require.NoError(t, err)
		require.Equal(t, string(want), r.out, "redlock %s --help", cmd)
	}
}

func TestADurationNeedsItsUnit(t *testing.T) {
	for _, args := range [][]string{{"--ttl", "300", "check"}, {"--ttl", "1700000000", "check"}, {"--max-ttl", "x", "check"}} {
		r := call(t, nil, args...)
		requireUsageError(t, r, args[0]+`: "`+args[1]+`" is not a duration: write a number and its unit`)
	}
	requireUsageError(t, call(t, []string{"REDLOCK_TTL=300"}, "check"), `REDLOCK_TTL: "300" is not a duration`)
}

// A wrong command line is refused with a message that says what is wrong, and an empty one shows the help.
func TestUsage(t *testing.T) {
	for _, c := range []struct{ line, says string }{
		{"nonsense", "unexpected argument nonsense"},
		{"--nonsense", "unknown flag --nonsense"},
		{"inspect", `expected "<name>"`},
		{"break x", "missing flags: --token"},
		{"check", "no nodes; set --nodes or REDLOCK_NODES"},
		{"demo --stock 0", "--stock 0 must be from the number of products"},
		{"demo --buyers 10", "--buyers 10 must be at least twice the stock"},
		{"demo --self-hosted 1", "--self-hosted 1 must be from 3 to 15"},
	} {
		t.Run(c.line, func(t *testing.T) {
			requireUsageError(t, call(t, nil, strings.Fields(c.line)...), "redlock: "+c.says)
		})
	}

	t.Run("the demo takes no Cluster", func(t *testing.T) {
		listener, err := net.Listen("tcp", "127.0.0.1:0") // a Cluster's address cannot be a socket
		require.NoError(t, err)
		defer listener.Close()

		r := call(t, nil, "--nodes", "redis+cluster://"+listener.Addr().String(), "demo")
		requireUsageError(t, r, "redlock: the demo needs independent Redis masters")
	})

	t.Run("a command without dashes gets a hint", func(t *testing.T) {
		requireUsageError(t, call(t, nil, "run", "job", "true"), "the command to run goes after --")
	})

	t.Run("a TTL out of range is a configuration error", func(t *testing.T) {
		r := call(t, nil, "--nodes", deadNodes(t), "--ttl", "1ms", "check")
		require.Equal(t, said{code: exitConfig, err: "redlock: TTL 1ms: must be at least 10ms\n"}, r)
	})

	t.Run("no arguments show the help", func(t *testing.T) {
		require.Equal(t, said{out: call(t, nil, "--help").out}, call(t, nil))
	})
}

func TestNoSecretIsShown(t *testing.T) {
	const secret = "S3CRET"
	for _, node := range []string{"redis://u:" + secret + "@127.0.0.1:1", "redis://u:" + secret + "@127.0.0.1:x", "redis://u:" + secret + "%zz@h:1", "rediss://:" + secret + "@127.0.0.1:1"} {
		for _, cmd := range [][]string{{"inspect", "x"}, {"check"}, {"init"}, {"run", "--wait", "0s", "x", "--", "true"}} {
			r := call(t, nil, append([]string{"--nodes", node}, cmd...)...)
			require.NotContains(t, r.out+r.err, secret, "%s %q", node, cmd)
			require.Contains(t, r.err, "warning: a password on the command line")
			r = call(t, []string{"REDLOCK_NODES=127.0.0.1:1", "REDLOCK_PASSWORD=" + secret}, cmd...)
			require.NotContains(t, r.out+r.err, secret)
			require.NotContains(t, r.err, "command line")
		}
	}
}

// inspect shows the holder's token and label. break ends the lease only with that token and --yes, and the holder learns of it.
func TestInspectAndBreak(t *testing.T) {
	f := midFleet(t)
	l, err := redlock.New(mustNodes(t, f), redlock.WithMaxTTL(3*time.Second), redlock.WithNodeTimeout(time.Second))
	require.NoError(t, err)
	defer l.Close()
	require.Equal(t, 1, call(t, f.env, "inspect", "job").code)
	lease, err := l.Acquire(t.Context(), "job", redlock.WithLabel("me@host"))
	require.NoError(t, err)
	r := call(t, f.env, "inspect", "job")
	require.Equal(t, 0, r.code)
	require.Contains(t, r.out, lease.Token())
	require.Contains(t, r.out, "me@host")
	var s statusJSON
	require.NoError(t, json.Unmarshal([]byte(call(t, f.env, "--json", "inspect", "job").out), &s))
	require.Equal(t, "held", s.Verdict)
	require.Len(t, s.Nodes, 3)

	require.Equal(t, 64, call(t, f.env, "break", "job", "--token", lease.Token()).code, "without --yes")
	require.Equal(t, 75, call(t, f.env, "break", "job", "--token", "somebody else's", "--yes").code)
	require.NoError(t, lease.Err())
	require.Equal(t, 0, call(t, f.env, "break", "job", "--token", lease.Token(), "--yes").code)
	<-lease.Context().Done()
	require.ErrorContains(t, lease.Err(), "broken")
	f.free(t)
	require.Equal(t, 69, call(t, []string{"REDLOCK_NODES=127.0.0.1:1"}, "inspect", "job").code)
}

// For every mix of keys on the nodes, inspect says whether the lock is held, and by whom.
func TestInspect_ShowsEveryMixOfAnswers(t *testing.T) {
	f := longFleet(t)
	for what, c := range map[string]struct {
		tokens  [3]string
		code    int
		verdict string
	}{
		"on all":                   {[3]string{"a", "a", "a"}, 0, "held"},
		"on two of three":          {[3]string{"a", "", "a"}, 0, "held"},
		"on one of three":          {[3]string{"", "a", ""}, 1, "free"},
		"on two, another's on one": {[3]string{"b", "a", "a"}, 0, "held"},
		"one node each":            {[3]string{"a", "b", "c"}, 1, "split"},
		"two tries, one node each": {[3]string{"a", "b", ""}, 1, "split"},
		"expired":                  {[3]string{}, 1, "free"},
	} {
		t.Run(what, func(t *testing.T) {
			for i, token := range c.tokens {
				admin := redis.NewClient(&redis.Options{Addr: f.servers[i].Addr()})
				defer admin.Close()
				require.NoError(t, admin.Del(t.Context(), "lock:job").Err())
				if token != "" {
					require.NoError(t, admin.Set(t.Context(), "lock:job", token, time.Minute).Err())
				}
			}

			r := call(t, f.env, "--json", "inspect", "job")
			require.Equal(t, c.code, r.code, r.err)
			var s statusJSON
			require.NoError(t, json.Unmarshal([]byte(r.out), &s))
			require.Equal(t, c.verdict, s.Verdict)

			// Each node's key is shown too, whatever the verdict.
			for i, n := range s.Nodes {
				require.Equal(t, c.tokens[i], n.Token)
				require.Equal(t, n.Token != "", n.Left != "", "how long it lives there")
			}
			if c.verdict == "held" {
				require.Equal(t, "a", s.Token)
				require.NotEmpty(t, s.Left)
			}
		})
	}
}

// A key without a TTL can be removed as inspect advises.
func TestInspect_ShowsAStuckKey(t *testing.T) {
	f := newFleet(t)
	for _, s := range f.servers {
		admin := redis.NewClient(&redis.Options{Addr: s.Addr()})
		defer admin.Close()
		require.NoError(t, admin.Set(t.Context(), "lock:job", "left", 0).Err())
	}
	r := call(t, f.env, "inspect", "job")
	require.Equal(t, 0, r.code)
	require.Contains(t, r.out, "job: held by left for ever: no TTL, so no lease; release it with redlock break")
	require.Equal(t, 0, call(t, f.env, "break", "job", "--token", "left", "--yes").code)
	require.Equal(t, 1, call(t, f.env, "inspect", "job").code)
}

// Without --label, the holder is named by its host, process and command.
func TestInspect_NamesTheHolder(t *testing.T) {
	f := longFleet(t)
	wait, pid, _ := started(t, f, "exec sleep 100")
	host, err := os.Hostname()
	require.NoError(t, err)
	require.Regexp(t, "@"+regexp.QuoteMeta(host)+" pid "+strconv.Itoa(pid)+" since 20[0-9T:-]+Z: script.sh", call(t, f.env, "inspect", "job").out)
	require.NoError(t, posix.Kill(pid, syscall.SIGTERM))
	wait()
}

func TestNoCommandAnswersFromRetiredNodes(t *testing.T) {
	f := longFleet(t)
	require.Equal(t, 0, call(t, f.env, "init", "--retire", strings.Join(f.addrs(), ",")).code)
	for _, command := range []string{"inspect x", "ls", "ls --jobs", "top --count 1", "history x", "break x --token t --yes", "reset x --yes"} {
		r := call(t, f.env, strings.Fields(command)...)
		require.Equal(t, 78, r.code, command)
		require.Contains(t, r.err, "retired", command)
		require.Empty(t, r.out, command)
	}
}

func mustNodes(t *testing.T, f *fleet) []redlock.Node {
	t.Helper()
	nodes, err := redlock.ParseNodes(config.Split(strings.TrimPrefix(f.env[0], "REDLOCK_NODES="))...)
	require.NoError(t, err)
	return nodes
}

// check fails on a node that lost its data and writes no seal; init --force then puts that node in quarantine. Another max TTL
// needs init --replace, after which a client with the old one is refused.
func TestCheckAndInit(t *testing.T) {
	f := fleetOf(t, "1s", "1s")
	r := call(t, f.env, "check")
	require.Equal(t, 0, r.code, r.out)
	require.Regexp(t, `healthy +[\d.]+[µm]?s`, r.out)
	require.Equal(t, 0, call(t, f.env, "init").code, "may be repeated")
	require.NoError(t, f.servers[0].Restart(t.Context(), true))
	require.Equal(t, 1, call(t, f.env, "check").code)
	require.Empty(t, f.seal(t, 0), "check writes nothing")
	r = call(t, f.env, "init", "--force")
	require.Equal(t, 0, r.code)
	require.Contains(t, r.err, "it has lost its data")
	require.Contains(t, call(t, f.env, "init", "--force").out, "some are in quarantine and do not vote yet")
	require.Equal(t, 1, call(t, append(slices.Clone(f.env), "REDLOCK_MAX_TTL=2s"), "check").code)
	require.Equal(t, 78, call(t, append(slices.Clone(f.env), "REDLOCK_MAX_TTL=2s"), "init").code)
	require.Equal(t, 0, call(t, append(slices.Clone(f.env), "REDLOCK_MAX_TTL=2s"), "init", "--replace").code)
	require.Equal(t, 78, run(t, f.env, "run", "job", "--", "true").code, "clients of the old setting are told")
}

func TestACLIsPrinted(t *testing.T) {
	r := call(t, nil, "acl", "--server-version", "7.0.15", "--prefix", "jobs:", "--user", "locks")
	require.Equal(t, 0, r.code, r.err)
	require.True(t, strings.HasPrefix(r.out, "ACL SETUSER locks reset on >PASSWORD resetkeys ~jobs:* "), r.out)
	requireUsageError(t, call(t, nil, "acl", "--server-version", "5.0"), "Redis 5.0 has no ACLs")
	require.Contains(t, call(t, nil, "acl", "--sentinel").out, "+sentinel|myid")
	require.Contains(t, call(t, nil, "acl", "--cluster", "--json").out, `"rules"`)
}
