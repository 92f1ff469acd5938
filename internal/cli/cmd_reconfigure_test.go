package cli

import (
	"bytes"
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// startNewServers starts n servers beside a fleet, and returns their addresses too.
func startNewServers(t *testing.T, n int) (servers []*redisproc.Server, addrs []string) {
	t.Helper()
	servers, err := redisproc.StartN(context.Background(), n, redisproc.Options{})
	require.NoError(t, err)
	t.Cleanup(func() {
		for _, s := range servers {
			_ = s.Close()
		}
	})
	for _, s := range servers {
		addrs = append(addrs, s.Addr())
	}
	return servers, addrs
}

// envWithList returns the fleet's environment with another list and version, and a node timeout for a busy machine.
func (f *fleet) envWithList(version string, addrs []string) []string {
	return append(slices.Clone(f.env), "REDLOCK_NODES="+strings.Join(addrs, ","), "REDLOCK_LIST_VERSION="+version, "REDLOCK_NODE_TIMEOUT=2s")
}

// sides are the clients of two lists. Each acquires the same lock again and again, and checks whether the other holds
// it too.
type sides struct {
	mu      sync.Mutex
	holds   [2]*redlock.Lease
	grants  [2]int
	last    [2]error
	overlap int
}

// work runs one client until ctx ends.
func (s *sides) work(ctx context.Context, me int, l *redlock.Locker) {
	for ctx.Err() == nil {
		lease, err := l.Acquire(ctx, "x", redlock.WithWait(20*time.Millisecond))

		s.mu.Lock()
		s.last[me] = err
		if err == nil {
			s.grants[me]++
			if other := s.holds[1-me]; other != nil && other.Err() == nil && lease.Err() == nil {
				s.overlap++
			}
			s.holds[me] = lease
		}
		s.mu.Unlock()
		if err != nil {
			continue
		}

		select {
		case <-lease.Context().Done():
		case <-time.After(400 * time.Millisecond):
		case <-ctx.Done():
		}

		s.mu.Lock()
		s.holds[me] = nil
		s.mu.Unlock()
		_ = lease.Release(ctx)
	}
}

// await waits until want, which is called under the mutex, returns true.
func (s *sides) await(t *testing.T, what string, want func() bool) {
	t.Helper()
	require.Eventually(t, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return want()
	}, 3*waitFor, tick, what)
}

// Clients of both lists keep locking while a deployment moves. They never hold the lock together, and those of the old
// list are refused afterwards.
func TestReconfigureWithClientsOnBothSides(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := midFleet(t)
	_, more := startNewServers(t, 2)
	was := f.addrs()
	now := []string{was[2], more[0], more[1]}
	from, to := strings.Join(was, ","), strings.Join(now, ",")
	after := f.envWithList("1", now)

	s := &sides{}
	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	for me, list := range [][]string{was, now} {
		nodes, err := redlock.ParseNodes(list...)
		require.NoError(t, err)
		l, err := redlock.New(nodes, redlock.WithTTL(3*time.Second), redlock.WithMaxTTL(3*time.Second), redlock.WithListVersion(me), redlock.WithNodeTimeout(500*time.Millisecond))
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, l.Close()) })
		wg.Go(func() { s.work(ctx, me, l) })
	}
	t.Cleanup(func() { stop(); wg.Wait() })
	s.await(t, "the old list is in force", func() bool { return s.grants[0] >= 2 && s.grants[1] == 0 })

	require.Equal(t, said{
		0, "the new list is active: give it to every client, with list version 1; redlock check says how long its nodes stay in quarantine\n", "",
	}, call(t, after, "reconfigure", "--from", from, "--to", to))
	s.await(t, "the new list is in force", func() bool { return s.grants[1] >= 2 && s.last[0] != nil })
	stop()
	wg.Wait()
	require.Zero(t, s.overlap)

	require.Equal(t, 78, call(t, f.env, "run", "job", "--", "true").code, "clients of the old list are told")
	require.Equal(t, 0, call(t, after, "run", "job", "--", "true").code)
	require.Equal(t, 0, call(t, after, "check").code)
	require.Equal(t, 0, call(t, after, "reconfigure", "--from", from, "--to", to).code, "may be repeated")
	r := call(t, f.env, "reconfigure", "--undo", "--from", from, "--to", to)
	require.Equal(t, 78, r.code)
	require.Contains(t, r.err, "finish the change")
}

func TestReconfigure_HandlesDeadNodesAndMovesBack(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := midFleet(t)
	servers, more := startNewServers(t, 2)
	was := f.addrs()
	now := []string{was[2], more[0], more[1]}
	from, to := strings.Join(was, ","), strings.Join(now, ",")
	after := f.envWithList("1", now)

	servers[1].Kill()
	r := call(t, after, "reconfigure", "--from", from, "--to", to)
	require.Equal(t, 69, r.code, "a node of the new list does not answer")
	require.Contains(t, r.err, more[1])
	require.Contains(t, f.seal(t, 0), "v1|strict|3|", "nothing was written")
	require.NoError(t, servers[1].Restart(t.Context(), true))
	f.servers[0].Kill()
	require.Equal(t, 69, call(t, after, "reconfigure", "--from", from, "--to", to).code, "nor one of the old list")
	require.Equal(t, 78, call(t, f.env, "reconfigure", "--from", from, "--to", to, "--gone", was[0]).code, "the version is not above the old one")
	require.Equal(t, 0, call(t, after, "reconfigure", "--from", from, "--to", to, "--gone", was[0]).code)
	require.Contains(t, f.seal(t, 1), "v1|retired|3@1|")
	require.Contains(t, f.seal(t, 2), "v1|strict|3@1|")

	// Move back, with the next version, to the first list, of which one node was retired.
	require.NoError(t, f.servers[0].Restart(t.Context(), true))
	back := f.envWithList("2", was)
	require.Equal(t, 0, call(t, back, "reconfigure", "--from", to, "--to", from).code)
	require.Contains(t, f.seal(t, 0), "v1|strict|3@2|")
	require.Equal(t, 0, call(t, back, "run", "job", "--wait", "15s", "--", "true").code)
}

// Commands with nothing to do never read as if they had done something.
func TestChangesWithNothingToDo(t *testing.T) {
	f := longFleet(t)
	list := strings.Join(f.addrs(), ",")
	require.Equal(t, said{0, "nothing to do: the nodes are already initialized\n", ""}, call(t, f.env, "init"))
	require.Contains(t, call(t, f.env, "reconfigure", "--undo", "--from", list, "--to", list).out, "nothing to undo")
	for _, begins := range []string{"the new list is active", "nothing to do"} {
		require.Regexp(t, "^"+begins, call(t, f.envWithList("1", f.addrs()), "reconfigure", "--from", list, "--to", list).out)
	}
	require.Contains(t, call(t, f.env, "--prefix", "other:", "init", "--retire", f.addrs()[1]).out, "still count its vote")
	for _, begins := range []string{"retired:", "nothing to do"} {
		require.Regexp(t, "^"+begins, call(t, f.env, "init", "--retire", f.addrs()[1]).out)
	}
}

// After a signal, the error says how far the change got.
func TestReconfigureEndsByASignal(t *testing.T) {
	f := longFleet(t)
	silent, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer silent.Close()
	cmd := process(t, f.envWithList("1", f.addrs()), "--node-timeout", "20s", "--ttl", "2m", "--max-ttl", "2m", "reconfigure", "--from", strings.Join(f.addrs(), ","), "--to", silent.Addr().String())
	var said bytes.Buffer
	cmd.Stderr = &said
	require.NoError(t, cmd.Start())
	conn, err := silent.Accept() // once the command connects, it catches signals
	require.NoError(t, err)
	defer conn.Close()
	require.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
	_ = cmd.Wait()
	require.Equal(t, exitSignal+int(syscall.SIGTERM), cmd.ProcessState.ExitCode())
	require.Equal(t, "redlock: reconfigure has written nothing: ended by a signal (terminated)\n", said.String())
}

// init --retire marks a node's seal as retired, and check reports it. A list that replaces the node with a new one grants locks
// at once.
func TestInitRetires(t *testing.T) {
	f := longFleet(t)
	require.Equal(t, said{0, "retired: no client counts its vote any more\n", ""}, call(t, f.env, "init", "--retire", f.addrs()[1]))
	require.Contains(t, f.seal(t, 1), "v1|retired|")
	r := call(t, f.env, "check")
	require.Equal(t, 1, r.code)
	require.Contains(t, r.out, "retired")
	_, more := startNewServers(t, 1)
	list := []string{f.addrs()[0], f.addrs()[2], more[0]}
	require.Equal(t, 0, call(t, f.envWithList("0", list), "run", "job", "--wait", "0s", "--", "true").code, "two of the new list vote at once")
}
