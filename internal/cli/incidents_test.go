//go:build unix

package cli

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// faultyServer is a server that gets a fault. admin has connected before the fault.
type faultyServer struct {
	*redisproc.Server
	t     *testing.T
	admin *redis.Client
}

func (p faultyServer) do(command string) {
	p.t.Helper()
	var words []any
	for word := range strings.FieldsSeq(command) {
		words = append(words, word)
	}
	require.NoError(p.t, p.admin.Do(p.t.Context(), words...).Err(), command)
}

// block sends a command that lasts until the end of the test.
func (p faultyServer) block(words ...any) {
	own := redis.NewClient(&redis.Options{Addr: p.Addr(), Password: "old", ReadTimeout: -1, MaxRetries: -1})
	var sent sync.WaitGroup
	sent.Go(func() { _ = own.Do(context.Background(), words...).Err() })
	p.t.Cleanup(func() {
		p.Kill()
		sent.Wait()
		_ = own.Close()
	})
}

func (p faultyServer) awaitError(code string) {
	p.t.Helper()
	require.Eventually(p.t, func() bool { return redis.HasErrorPrefix(p.admin.Del(p.t.Context(), "none").Err(), code) }, waitFor, tick)
}

// incident is a state in which a server gives no votes. cause matches the words for it, and for no other incident.
type incident struct {
	name, cause string
	strike      func(faultyServer)
}

var incidents = []incident{
	{"full memory", "OOM", func(p faultyServer) { p.do("config set maxmemory 1") }},
	{"failing snapshot", "MISCONF", func(p faultyServer) {
		require.NoError(p.t, os.RemoveAll(p.admin.ConfigGet(p.t.Context(), "dir").Val()["dir"]))
		p.do("bgsave")
		p.awaitError("MISCONF")
	}},
	{"too few replicas", "NOREPLICAS|no replica in sync", func(p faultyServer) { p.do("config set min-replicas-to-write 1") }},
	{"read-only", "READONLY|it is a replica", func(p faultyServer) { p.do("replicaof 127.0.0.1 1") }},
	{"loading", "LOADING", func(p faultyServer) {
		p.do("config set rdbcompression no") // the server answers after each 1 024 bytes of the file
		p.do("config set loading-process-events-interval-bytes 1024")
		p.do("config set key-load-delay 10000")
		p.do("debug populate 10000 filler 1024")
		p.block("debug", "reload")
		p.awaitError("LOADING")
	}},
	{"busy script", "BUSY", func(p faultyServer) {
		p.do("config set lua-time-limit 1")
		p.block("eval", "while true do end", 0)
		p.awaitError("BUSY")
	}},
	{"too many clients", "max number of clients", func(p faultyServer) {
		p.do("config set maxclients 1")
		p.do("client kill type normal")
	}},
	{"changed password", "WRONGPASS", func(p faultyServer) {
		p.do("config set requirepass new")
		p.do("client kill type normal")
	}},
	{"hung", "no answer within the node timeout", func(p faultyServer) { p.Stop() }},
}

// requireNamed checks that a tool has named the incident and its server, and no other cause.
func (c incident) requireNamed(t *testing.T, tool, text, addr string) {
	t.Helper()
	text = strings.Join(strings.Fields(text), " ") // check wraps its lines
	require.Regexp(t, c.cause, text, tool)
	require.Contains(t, text, addr, tool)

	require.NotRegexp(t, "quarantine|lost (its )?data|votes again|crash pause|held by", text, tool)
	for _, other := range incidents {
		if other.name != c.name {
			require.NotRegexp(t, other.cause, text, tool)
		}
	}
}

// startFaultyServers returns a sealed deployment of n servers with a password.
func startFaultyServers(t *testing.T, n int) (*fleet, []faultyServer) {
	t.Helper()
	f := &fleet{servers: redistest.Start(t, n, redisproc.Options{Args: []string{"--save", "3600 1"}})}
	var servers []faultyServer
	var urls []string
	for _, s := range f.servers {
		p := faultyServer{s, t, redistest.Admin(t, s)}
		p.do("config set requirepass old")
		servers = append(servers, p)
		urls = append(urls, "redis://:old@"+s.Addr())
	}

	f.env = []string{"REDLOCK_NODES=" + strings.Join(urls, ","), "REDLOCK_NODE_TIMEOUT=2s"}
	require.Zero(t, call(t, f.env, "init", "--force").code)
	return f, servers
}

// startWaiter starts a command that waits for a lock, and returns its standard error.
func startWaiter(t *testing.T, env []string, args ...string) *locktest.ListHost {
	t.Helper()
	stderr := &locktest.ListHost{}
	cmd := process(t, env, append(args, "--", "true")...)
	cmd.Stderr = stderr
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	return stderr
}

// awaitLine returns the first line of out that has text.
func awaitLine(t *testing.T, out *locktest.ListHost, text string) string {
	t.Helper()
	require.EventuallyWithT(t, func(t *assert.CollectT) { assert.Contains(t, out.Said(), text) }, time.Minute, tick)
	return regexp.MustCompile(".*" + regexp.QuoteMeta(text) + ".*").FindString(out.Said())
}

// Each incident strikes the only node, a minority or a majority. top, check, run, elect, the log, the NodeDown hook and Health
// must all name a struck node and what happened to it.
func TestEveryToolNamesTheIncident(t *testing.T) {
	testmain.Long(t)
	for _, c := range incidents {
		t.Run(c.name, func(t *testing.T) {
			var sizes sync.WaitGroup // they mostly wait, so more run at once than t.Parallel would allow
			defer sizes.Wait()
			for _, size := range []struct{ struck, of int }{{1, 1}, {1, 3}, {2, 3}} {
				sizes.Go(func() {
					t.Run(fmt.Sprint(size.struck, " of ", size.of), func(t *testing.T) { c.play(t, size.struck, size.of) })
				})
			}
		})
	}
}

// play strikes some of n servers under a running service, and then asks each tool.
func (c incident) play(t *testing.T, struck, n int) {
	t.Helper()
	f, servers := startFaultyServers(t, n)
	log, hook := &locktest.ListHost{}, &locktest.ListHost{}
	l, err := redlock.New(mustNodes(t, f), redlock.WithNodeTimeout(2*time.Second), redlock.WithLogger(logTo(log)),
		redlock.WithHooks(redlock.Hooks{NodeDown: func(e redlock.NodeEvent) { fmt.Fprintln(hook, e.Node, e.Err) }}))
	require.NoError(t, err)
	defer l.Close()
	require.Equal(t, n, l.Health(t.Context()).Voting())

	for _, p := range servers[:struck] {
		c.strike(p)
	}
	addr := servers[0].Addr()

	// All tools start at once, since each has to wait for a hung server.
	var tools, service sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer service.Wait()
	defer stop()
	service.Go(func() {
		_ = l.Do(ctx, "service", func(ctx context.Context) error { <-ctx.Done(); return nil })
	})
	commands := map[string]*locktest.ListHost{}
	if hasQuorum := n-struck > n/2; hasQuorum {
		for _, name := range []string{"run", "elect"} {
			_, err := l.Acquire(ctx, name, redlock.WithLabel("rival"), redlock.WithTTL(time.Hour), redlock.WithoutRenewal())
			require.NoError(t, err)
		}
	}
	for _, name := range []string{"run", "elect"} {
		commands[name] = startWaiter(t, f.env, name, name)
	}
	var top, topJSON, check said
	tools.Go(func() { top = call(t, f.env, "top", "--count", "1") })
	tools.Go(func() { topJSON = call(t, f.env, "top", "--count", "1", "--json") })
	tools.Go(func() { check = call(t, f.env, "check") })
	tools.Wait()

	c.requireNamed(t, "top", top.out, addr)
	require.Contains(t, top.out, fmt.Sprintf("voting=%d/%d", n-struck, n))
	c.requireNamed(t, "top --json", topJSON.out, addr)
	require.Contains(t, topJSON.out, fmt.Sprintf(`"voting":%d,`, n-struck))
	c.requireNamed(t, "check", check.out, addr)
	require.Equal(t, exitFailed, check.code)

	awaitLine(t, log, addr)
	c.requireNamed(t, "the log", log.Said(), addr)
	require.NotContains(t, log.Said(), "TLS", "the connection has worked")
	c.requireNamed(t, "NodeDown", awaitLine(t, hook, addr), addr)
	health := l.Health(ctx)
	c.requireNamed(t, "Health", fmt.Sprint(health.Nodes), addr)
	require.Equal(t, n-struck, health.Voting())

	for name, stderr := range commands {
		c.requireNamed(t, name, awaitLine(t, stderr, addr), addr)
		switch {
		case health.Err() == nil:
			require.Equal(t, fmt.Sprintf("redlock: notice: waiting for %q, held by rival", name), awaitLine(t, stderr, "notice"))
		case c.name == "changed password": // waiting would not help
			c.requireNamed(t, name, awaitLine(t, stderr, "misconfigured"), addr)
		default:
			c.requireNamed(t, name, awaitLine(t, stderr, "notice"), addr)
		}
		require.Regexp(t, `^(redlock: .*\n)+$`, stderr.Said(), "one style")
	}
}

func TestTopSaysThatItMayNotTestWrites(t *testing.T) {
	_, servers := startFaultyServers(t, 1)
	p := servers[0]
	p.do("acl setuser viewer on >secret allkeys +@all -@write")
	env := []string{"REDLOCK_NODES=redis://viewer:secret@" + p.Addr(), "REDLOCK_NODE_TIMEOUT=2s"}

	got := call(t, env, "top", "--count", "1")
	require.Regexp(t, "voting=1/1 held=0 .*writes were not tested", got.out)
	require.Empty(t, got.err)
	require.Contains(t, call(t, env, "top", "--count", "1", "--json").out, `"writes_not_tested":["`+p.Addr())

	p.do("acl setuser viewer +@write -info")
	require.NotContains(t, call(t, env, "top", "--count", "1").out, "may not write", "it lacks another right")
}
