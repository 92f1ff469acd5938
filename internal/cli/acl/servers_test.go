package acl_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/redsync"
)

// These tests type what the command prints, and what errors advise, into redis-cli. They suit every version of the
// redis-server in PATH.

func TestMain(m *testing.M) { testmain.Run(m) }

var (
	prefixes = []string{"lock:", "", "*", `a?[b-\`, " my app: ", `"it's"`, "{tag}:", "(%R~é\u00a0\u202e)", strings.Repeat("x", 128)}
	users    = []string{"redlock", `o'"\x41`, "é\u202e"}
	modes    = map[string][]redlock.Option{
		"strict": nil, "cache-mode": {redlock.WithCacheMode()}, "best-effort": {redlock.WithBestEffort()}, "unsafe-test-mode": {redlock.WithUnsafeTestMode()},
	}
)

// server is a real server or sentinel.
type server struct {
	addr  string
	admin *redis.Client
}

func serverOf(t *testing.T, s *redisproc.Server) server {
	t.Helper()
	return server{s.Addr(), redistest.Admin(t, s)}
}

// enter types a line into redis-cli, and requires that the server accepts it.
func (s server) enter(t *testing.T, line string) {
	t.Helper()
	host, port, err := net.SplitHostPort(s.addr)
	require.NoError(t, err)

	cmd := exec.CommandContext(t.Context(), "redis-cli", "-h", host, "-p", port)
	testmain.Need(t, cmd.Err)
	cmd.Stdin = strings.NewReader(line + "\n")
	out, err := cmd.CombinedOutput()
	require.NoError(t, err)
	require.Equal(t, "OK\n", string(out), line)
}

func (s server) info(t *testing.T, field string) string {
	t.Helper()
	return redistest.Info(s.admin.Info(t.Context(), "server").Val(), field)
}

func (s server) isFrom62(t *testing.T) bool {
	t.Helper()
	return backend.AtLeast(s.info(t, "redis_version"), 6, 2)
}

// versions returns the values of --server-version that name the server.
func (s server) versions(t *testing.T) []string {
	t.Helper()
	version := s.info(t, "redis_version")
	all := []string{version, version[:strings.LastIndexByte(version, '.')], version[:strings.IndexByte(version, '.')]}
	if valkey := s.info(t, "valkey_version"); valkey != "" {
		all = append(all, valkey, "valkey "+valkey)
	}
	if s.isFrom62(t) {
		all = append(all, "")
	}
	return all
}

// lines returns the distinct lines that the command prints for the server's versions.
func (s server) lines(t *testing.T, flags ...string) (lines []string) {
	t.Helper()
	for _, version := range s.versions(t) {
		lines = append(lines, printed(t, append(flags, "--server-version="+version)...))
	}
	return slices.Compact(slices.Sorted(slices.Values(lines)))
}

func (s server) requireNoRefusal(t *testing.T) {
	t.Helper()
	log, err := s.admin.Do(t.Context(), "acl", "log").Slice()
	require.NoError(t, err)
	require.Empty(t, log)
}

func printed(t *testing.T, flags ...string) string {
	t.Helper()
	var out, errs strings.Builder
	code := cli.Run(t.Context(), append([]string{"acl"}, flags...), nil, strings.NewReader(""), &out, &errs)
	require.Zero(t, code, errs.String())
	return strings.TrimSuffix(out.String(), "\n")
}

// topology is a master, and a way to reach it.
type topology struct {
	server
	sentinel server
	kind     string
	db       int
}

// onEachTopology runs test on new servers of each kind.
func onEachTopology(t *testing.T, test func(*testing.T, topology)) {
	for _, top := range []topology{{kind: "server"}, {kind: "server", db: 3}, {kind: "endpoint"}, {kind: "sentinel", db: 3}, {kind: "cluster"}} {
		t.Run(fmt.Sprint(top.kind, top.db), func(t *testing.T) {
			t.Parallel()
			test(t, start(t, top))
		})
	}
}

func start(t *testing.T, top topology) topology {
	t.Helper()
	if top.kind == "cluster" {
		top.server = startCluster(t)
		return top
	}

	top.server = serverOf(t, redistest.Start(t, 1, redisproc.Options{})[0])
	if top.kind != "sentinel" {
		return top
	}

	if !top.isFrom62(t) {
		t.Skip("the lock needs sentinels of 6.2")
	}
	monitor := "sentinel monitor main " + strings.Replace(top.addr, ":", " ", 1) + " 1\n"
	top.sentinel = serverOf(t, redistest.Start(t, 1, redisproc.Options{Sentinel: monitor})[0])
	top.sentinel.enter(t, printed(t, "--sentinel"))
	require.Eventually(t, func() bool {
		return strings.Contains(top.sentinel.admin.Do(t.Context(), "sentinel", "master", "main").String(), top.info(t, "run_id"))
	}, time.Minute, 10*time.Millisecond)
	return top
}

// startCluster starts a Cluster of one master. Unlike locktest.StartCluster, it works with Redis 6, whose bus is always
// 10000 ports higher. That port may not exist, so it takes several tries.
func startCluster(t *testing.T) server {
	t.Helper()
	testmain.NeedRedis(t)

	var member *redisproc.Server
	var err error
	for range 20 {
		member, err = redisproc.Start(t.Context(), redisproc.Options{Args: []string{"--cluster-enabled", "yes"}})
		if err == nil {
			break
		}
	}
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, member.Close()) })

	s := serverOf(t, member)
	require.NoError(t, s.admin.ClusterAddSlotsRange(t.Context(), 0, 16383).Err())
	require.Eventually(t, func() bool {
		return strings.Contains(s.admin.ClusterInfo(t.Context()).Val(), "cluster_state:ok")
	}, time.Minute, 10*time.Millisecond)
	return s
}

func (top topology) nodes(user string) []redlock.Node {
	options := &redis.Options{Addr: top.addr, DB: top.db, Username: user, Password: "PASSWORD"}
	switch top.kind {
	case "cluster":
		return redlock.Cluster(&redis.ClusterOptions{Addrs: []string{top.addr}, Username: user, Password: "PASSWORD"}, 1)
	case "sentinel":
		return []redlock.Node{redlock.Sentinel(&redis.FailoverOptions{
			MasterName: "main", SentinelAddrs: []string{top.sentinel.addr}, SentinelUsername: "redlock", SentinelPassword: "PASSWORD",
			DB: top.db, Username: user, Password: "PASSWORD",
		})}
	case "endpoint":
		return []redlock.Node{redlock.Endpoint(options)}
	}
	return []redlock.Node{redlock.Master(options)}
}

func (top topology) locker(t *testing.T, user, prefix, mode string) *redlock.Locker {
	t.Helper()
	options := []redlock.Option{redlock.WithKeyPrefix(prefix), redlock.WithNodeTimeout(5 * time.Second), locktest.NoLog}
	l, err := redlock.New(top.nodes(user), append(options, modes[mode]...)...)
	require.NoError(t, err)
	return l
}

// renew empties the master and seals it, so that no lock waits for a quarantine.
func (top topology) renew(t *testing.T, user, prefix, mode string) {
	t.Helper()
	require.NoError(t, top.admin.FlushAll(t.Context()).Err())
	if mode == "unsafe-test-mode" {
		return
	}

	l := top.locker(t, user, prefix, mode)
	defer l.Close()
	require.NoError(t, l.InitForce(t.Context()))
}

// lock uses a lock with all its records, and a mutex of package redsync where the prefix allows one.
func (top topology) lock(t *testing.T, user, prefix, mode string) error {
	t.Helper()
	l := top.locker(t, user, prefix, mode)
	defer l.Close()

	options := []redlock.LockOption{redlock.WithWait(0), redlock.WithLabel("me"), redlock.WithOncePer(time.Hour)}
	if mode != "best-effort" {
		options = append(options, redlock.WithFencing())
	}
	err := l.Do(t.Context(), "job", func(ctx context.Context) error {
		_, err := l.Held(ctx, "j*")
		return err
	}, options...)
	if err != nil || prefix != "" {
		return err
	}

	mutex := redsync.Over(l).NewMutex("mutex")
	if err := mutex.TryLock(); err != nil {
		return err
	}
	_, err = mutex.Unlock()
	return err
}

func TestACLLinesAreAcceptedAndLock_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	onEachTopology(t, func(t *testing.T, top topology) {
		for i, prefix := range prefixes {
			user := users[i%len(users)]
			flags := []string{"--prefix=" + prefix, "--user=" + user, fmt.Sprint("--db=", top.db), fmt.Sprint("--cluster=", top.kind == "cluster")}

			for _, line := range top.lines(t, flags...) {
				top.enter(t, line)
				for mode := range modes {
					top.renew(t, user, prefix, mode)
					require.NoError(t, top.lock(t, user, prefix, mode), "%s: %s", mode, line)
				}
				top.requireNoRefusal(t)
			}
		}
	})
}

// So the lines of the test above stand for these, too.
func TestACLRulesAreTheSameInEveryModeAndAsJSON(t *testing.T) {
	for _, prefix := range prefixes {
		line := printed(t, "--prefix="+prefix)
		for _, mode := range []string{"--cache-mode", "--best-effort", "--unsafe-test-mode"} {
			require.Equal(t, line, printed(t, "--prefix="+prefix, mode))
		}

		var parts struct{ User, Rules string }
		require.NoError(t, json.Unmarshal([]byte(printed(t, "--prefix="+prefix, "--json")), &parts))
		require.Equal(t, line, "ACL SETUSER "+parts.User+" reset on >PASSWORD "+parts.Rules)
	}
}

func TestACLOfAPrefixAllowsNoNeighbour_OnRedis(t *testing.T) {
	s := start(t, topology{kind: "server"})
	user := redis.NewClient(&redis.Options{Addr: s.addr, Username: "redlock", Password: "PASSWORD"})
	defer user.Close()

	for _, prefix := range []string{"a b", "a?b", "a*", "a[:]b"} {
		s.enter(t, s.lines(t, "--prefix="+prefix)[0])
		require.NoError(t, user.Exists(t.Context(), prefix).Err())
		require.ErrorContains(t, user.Exists(t.Context(), "a:b").Err(), "NOPERM", prefix)
	}
}

// A sentinel without the group is asked for its other groups, to tell a passing fault from a wrong name.
func TestACLOfASentinelThatForgotTheGroup_OnRedis(t *testing.T) {
	top := start(t, topology{kind: "sentinel"})
	top.sentinel.enter(t, "SENTINEL REMOVE main")

	for _, line := range top.sentinel.lines(t, "--sentinel") {
		top.sentinel.enter(t, line)
		err := top.lock(t, "default", "lock:", "strict")
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.NotErrorIs(t, err, redlock.ErrConfig)
		top.sentinel.requireNoRefusal(t)
	}
}

var advisedRules = regexp.MustCompile(`add (.+?) to an existing user`)

// follow adds the rules that the errors of try advise to a user, until try succeeds.
func (s server) follow(t *testing.T, user string, try func() error) {
	t.Helper()
	var added []string
	for err := try(); err != nil; err = try() {
		advice := advisedRules.FindStringSubmatch(err.Error())
		require.NotNil(t, advice, "after %q: %v", added, err)
		require.NotContains(t, added, advice[1], "it has not helped: %v", err)

		s.enter(t, "ACL SETUSER "+user+" "+advice[1])
		added = append(added, advice[1])
	}
	require.NotEmpty(t, added, "nothing was refused")
}

func TestACLAdviceFixesAnExistingUser_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	onEachTopology(t, func(t *testing.T, top topology) {
		cases := []struct{ rights, prefix, mode string }{
			{"~app:* +@all", "app:", "strict"},
			{"~app:* +@all", "", "strict"},
			{"~app:* +@all", `my "app*`, "unsafe-test-mode"},
			{"~app:* +@all -@dangerous", "app:", "cache-mode"},
			{"~*redlock:* +@all", "app:", "best-effort"},
			{"~app:* +hello +@read +@write", "app:", "strict"},
			{"~* +@all -@sortedset", "app:", "cache-mode"},
		}
		if valkey := top.info(t, "valkey_version"); valkey != "" && backend.AtLeast(valkey, 9, 1) {
			cases[0].rights += " db=7"
		}

		for _, c := range cases {
			top.enter(t, "ACL SETUSER app reset on >PASSWORD "+c.rights)
			top.follow(t, "app", func() error {
				top.renew(t, "default", c.prefix, c.mode)
				return top.lock(t, "app", c.prefix, c.mode)
			})
		}
	})
}

// The connection check has passed, so the refusal meets a later request.
func TestACLAdviceFixesAUserThatHasLostKeys_OnRedis(t *testing.T) {
	top := start(t, topology{kind: "server"})
	top.enter(t, "ACL SETUSER app on >PASSWORD ~* +@all")
	top.renew(t, "app", "", "strict")
	l := top.locker(t, "app", "", "strict")
	defer l.Close()

	tries := 0
	try := func() error {
		tries++
		return redsync.Over(l).NewMutex(fmt.Sprint("app:", tries)).TryLock()
	}
	require.NoError(t, try())

	for _, left := range []string{"~app:* ~redlock:?:*", "~redlock:*"} {
		top.enter(t, "ACL SETUSER app resetkeys "+left)
		top.follow(t, "app", try)
	}

	top.enter(t, "ACL SETUSER app resetkeys ~redlock:?:* ~redlock:seal: ~redlock:quarantine: ~app:*")
	require.NoError(t, try(), "the last pattern need only match the names")
}

func TestACLAdviceOfCheckFixesAnExistingUser_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	onEachTopology(t, func(t *testing.T, top topology) {
		check := func() error {
			l := top.locker(t, "app", "app:", "strict")
			defer l.Close()
			for _, f := range l.Check(t.Context())[0].Findings {
				if strings.Contains(f.Do, "the rights that") {
					return fmt.Errorf("%s: %s", f.What, f.Do)
				}
			}
			return nil
		}

		top.renew(t, "default", "app:", "strict")
		top.enter(t, "ACL SETUSER app reset on >PASSWORD +hello")
		top.follow(t, "app", check)

		if top.kind == "sentinel" {
			top.sentinel.enter(t, "ACL SETUSER redlock reset on >PASSWORD")
			top.sentinel.follow(t, "redlock", check)
		}
		require.NoError(t, top.lock(t, "app", "app:", "strict"))
	})
}
