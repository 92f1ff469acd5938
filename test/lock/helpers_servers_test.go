package lock_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// realServer is a redis-server, with a connection for the test itself.
type realServer struct {
	*redisproc.Server
	admin *redis.Client
}

type realServers []*realServer

func startServers(t *testing.T, n int, args ...string) realServers {
	t.Helper()
	return startServersWith(t, n, redisproc.Options{Args: args})
}

func startServersWith(t *testing.T, n int, opt redisproc.Options) (all realServers) {
	t.Helper()
	require.Contains(t, t.Name(), "_OnRedis", "end the test's name in this, or .ci/servers will not run it")
	for _, s := range redistest.Start(t, n, opt) {
		all = append(all, &realServer{s, redistest.Admin(t, s)})
	}
	return all
}

// onServers starts three servers, and returns the Locker that has initialised them.
func onServers(t *testing.T, args ...string) (realServers, *redlock.Locker) {
	t.Helper()
	servers := startServers(t, 3, args...)
	return servers, servers.connected(t)
}

func (r realServers) addrs() (addrs []string) {
	for _, s := range r {
		addrs = append(addrs, s.Addr())
	}
	return addrs
}

// as returns the nodes of a user.
func (r realServers) as(user, password string) (nodes []redlock.Node) {
	for _, s := range r {
		nodes = append(nodes, redlock.Master(&redis.Options{Addr: s.Addr(), Username: user, Password: password}))
	}
	return nodes
}

// restricted returns the nodes of the user "u", who has all rights but for what rule takes away.
func (r realServers) restricted(t *testing.T, rule string) []redlock.Node {
	t.Helper()
	r.do(t, "acl", "setuser", "u", "reset", "on", ">hunter2", "~*", "+@all", rule)
	for _, s := range r {
		_ = s.admin.Do(t.Context(), "acl", "setuser", "u", "&*").Err() // Redis 6.0 has no rules for channels
	}
	return r.as("u", "hunter2")
}

func (r realServers) locker(t *testing.T, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	return overAddrs(t, r.addrs(), opts...)
}

// connected returns a Locker that has called Init.
func (r realServers) connected(t *testing.T, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	l := r.locker(t, opts...)
	require.NoError(t, l.InitForce(t.Context()))
	return l
}

// processes returns n Lockers, of which the first has called Init.
func (r realServers) processes(t *testing.T, n int, opts ...redlock.Option) []*redlock.Locker {
	t.Helper()
	all := []*redlock.Locker{r.connected(t, opts...)}
	for len(all) < n {
		all = append(all, r.locker(t, opts...))
	}
	return all
}

// clusterProcesses is processes for a Cluster. Each number of votes has its own key prefix.
func clusterProcesses(t *testing.T, c *redisproc.Cluster, votes, n int, opts ...redlock.Option) (all []*redlock.Locker) {
	t.Helper()
	opts = append([]redlock.Option{locktest.NoLog, patient, redlock.WithKeyPrefix(fmt.Sprint(votes, ":"))}, opts...)
	for range n {
		all = append(all, locktest.OverCluster(t, c, votes, opts...))
	}
	require.NoError(t, all[0].InitForce(t.Context()))
	return all
}

// do runs a command on each server.
func (r realServers) do(t *testing.T, args ...any) {
	t.Helper()
	for _, s := range r {
		require.NoError(t, s.admin.Do(t.Context(), args...).Err())
	}
}

// await waits until each server has a key, or none has.
func (r realServers) await(t *testing.T, key string, exists bool) {
	t.Helper()
	for _, s := range r {
		require.Eventually(t, func() bool { return (s.admin.Exists(t.Context(), key).Val() == 1) == exists }, 5*time.Second, time.Millisecond, key)
	}
}

// Node timeouts for real servers, since a busy machine stands still for longer than the default.
var (
	unhurried = redlock.WithNodeTimeout(locktest.RealTimeout)
	patient   = redlock.WithNodeTimeout(time.Second)
)

func overAddrs(t *testing.T, addrs []string, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	var nodes []redlock.Node
	for _, addr := range addrs {
		nodes = append(nodes, redlock.Master(&redis.Options{Addr: addr}))
	}
	return newLocker(t, nodes, append([]redlock.Option{unhurried}, opts...)...)
}

// childEnv has, in a child process, the addresses of the servers.
const childEnv = "REDLOCK_TEST_CHILD"

// childAddrs says whether this process is a child that startChild made, and
// which servers it was given.
func childAddrs() (addrs []string, child bool) {
	s, child := os.LookupEnv(childEnv)
	if s == "" {
		return nil, child
	}
	return strings.Split(s, ","), child
}

// child is another process that runs the same test.
type child struct {
	*exec.Cmd
	lines *bufio.Scanner // what it prints
	tell  io.Writer      // what it reads
	stop  context.CancelFunc
}

// end kills the child, as kill -9 does, and waits until it is gone.
func (c *child) end() {
	c.stop()
	_ = c.Wait()
}

// next is the next line of the child's that begins with a word, without it;
// false when it ended first.
func (c *child) next(word string) (string, bool) {
	for c.lines.Scan() {
		if rest, ok := strings.CutPrefix(c.lines.Text(), word+" "); ok {
			return rest, true
		}
	}
	return "", false
}

// startChild runs the calling test again, as a process of its own that can be killed and stopped.
func startChild(t *testing.T, addrs []string) *child {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	cmd := exec.CommandContext(ctx, os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v", "-test.timeout=60s")
	cmd.Env = append(os.Environ(), childEnv+"="+strings.Join(addrs, ","))
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	c := &child{Cmd: cmd, lines: bufio.NewScanner(out), tell: in, stop: cancel}
	t.Cleanup(c.end)
	return c
}
