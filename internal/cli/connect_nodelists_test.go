package cli

import (
	"bytes"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// job is a command that runs under the lock on some host, and what redlock says of it.
type job struct {
	mu  sync.Mutex
	log bytes.Buffer
	end func()
}

func (j *job) Write(p []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.log.Write(p)
}

func (j *job) String() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.log.String()
}

func (j *job) warned() bool {
	return strings.Contains(j.String(), "another client votes on other servers")
}

// startJob runs a command under a lock until the test ends, or until end is called.
func startJob(t *testing.T, env []string, name string) *job {
	t.Helper()
	j := new(job)
	cmd := process(t, env, "run", name, "--", "sleep", "300")
	cmd.Stderr = j
	require.NoError(t, cmd.Start())
	j.end = sync.OnceFunc(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
	})
	t.Cleanup(j.end)
	return j
}

// moreServers starts n servers that are not part of the fleet.
func moreServers(t *testing.T, n int) []*redisproc.Server {
	t.Helper()
	servers, err := redisproc.StartN(t.Context(), n, redisproc.Options{})
	require.NoError(t, err)
	t.Cleanup(func() {
		for _, s := range servers {
			_ = s.Close()
		}
	})
	return servers
}

// listing is the fleet's environment with another list of nodes.
func (f *fleet) listing(servers ...*redisproc.Server) []string {
	return append([]string{"REDLOCK_NODES=" + strings.Join((&fleet{servers: servers}).addrs(), ",")}, f.env[1:]...)
}

// A host that missed a roll-out has another list of nodes. The hosts of both lists get a warning.
func TestHostsWithDifferentNodeListsAreWarned(t *testing.T) {
	testmain.Long(t)
	for name, others := range map[string][]int{"one node differs": {0, 1, 3}, "all but one differ": {4, 3, 0}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := longFleet(t) // a job that lost its lease would exit before the warning
			all := slices.Concat(f.servers, moreServers(t, 2))
			late := f.listing(all[others[0]], all[others[1]], all[others[2]])
			a, b := startJob(t, f.env, "a"), startJob(t, late, "b")
			require.Eventually(t, func() bool { return a.warned() && b.warned() }, 2*time.Minute, 100*time.Millisecond, "a: %v\nb: %v", a, b)
			for _, env := range [][]string{f.env, late} {
				r := call(t, env, "check")
				require.Equal(t, 1, r.code, r.out)
				require.Contains(t, r.unwrapped(), "did not vote on it but on")
			}
		})
	}
}

// A client that replaces a node as docs/operations.md says is not mistaken for one with another list.
func TestReplacingANodeAsDocumentedCausesNoListWarning(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := midFleet(t)
	a, b := startJob(t, f.env, "a"), startJob(t, f.env, "b")
	require.Eventually(t, func() bool { return call(t, f.env, "inspect", "a").code+call(t, f.env, "inspect", "b").code == 0 }, time.Minute, 100*time.Millisecond)

	require.NoError(t, f.servers[2].Close())
	renewed := f.listing(f.servers[0], f.servers[1], moreServers(t, 1)[0])
	a.end()
	a2 := startJob(t, renewed, "a")
	require.Eventually(t, func() bool {
		r := call(t, renewed, "check")
		require.NotContains(t, r.unwrapped(), "did not vote on it")
		return r.code == 0
	}, time.Minute, 100*time.Millisecond)
	b.end()
	b2 := startJob(t, renewed, "b")
	require.Never(t, func() bool {
		require.NotContains(t, call(t, renewed, "check").unwrapped(), "did not vote on it")
		return a.warned() || b.warned() || a2.warned() || b2.warned()
	}, 20*time.Second, time.Second)
}
