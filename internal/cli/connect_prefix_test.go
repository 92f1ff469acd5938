package cli

import (
	"bufio"
	"bytes"
	"io"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// prefixedFleet has variable as its REDLOCK_PREFIX, and seals for the prefixes in sealed.
func prefixedFleet(t *testing.T, variable string, sealed ...string) *fleet {
	t.Helper()
	f := &fleet{servers: redistest.Start(t, 3, redisproc.Options{})}
	f.env = []string{"REDLOCK_NODES=" + strings.Join(f.addrs(), ","), "REDLOCK_NODE_TIMEOUT=2s", "REDLOCK_PREFIX=" + variable}
	for _, prefix := range sealed {
		f.exits(t, exitOK, "--prefix="+prefix, "init")
	}
	return f
}

// exits runs a command line, and requires its exit code.
func (f *fleet) exits(t *testing.T, code int, args ...string) said {
	t.Helper()
	r := call(t, f.env, args...)
	require.Equal(t, code, r.code, "%q: %s", args, r.err)
	return r
}

// holdUnder holds the lock "job" under a prefix.
func (f *fleet) holdUnder(t *testing.T, prefix string) *redlock.Lease {
	t.Helper()
	l, err := redlock.New(mustNodes(t, f), redlock.WithKeyPrefix(prefix), redlock.WithLogger(logTo(io.Discard)))
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	lease, err := l.Acquire(t.Context(), "job", redlock.WithWait(waitFor))
	require.NoError(t, err)
	return lease
}

// matching returns the keys of all servers that match a pattern.
func (f *fleet) matching(t *testing.T, pattern string) (keys []string) {
	t.Helper()
	for _, s := range f.servers {
		keys = append(keys, redistest.Admin(t, s).Keys(t.Context(), pattern).Val()...)
	}
	return slices.Compact(slices.Sorted(slices.Values(keys)))
}

func TestAnEmptyOrOddPrefixResolvesToTheSealedOne(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	for _, c := range []struct{ variable, sealed string }{{"", ""}, {"", "lock:"}, {"__LOCK__:", "__LOCK__:"}, {"shop$lock:", "shop$lock:"}, {"'a:'", "'a:'"}} {
		f := prefixedFleet(t, c.variable, c.sealed)
		lease := f.holdUnder(t, c.sealed)
		f.exits(t, exitHeld, "run", "-n", "job", "--", "true")
		f.exits(t, exitOK, "inspect", "job")
		require.Contains(t, f.exits(t, exitOK, "init").out, "nothing to do")
		require.Equal(t, f.exits(t, exitOK, "--prefix="+c.sealed, "acl"), f.exits(t, exitOK, "acl"))
		f.exits(t, exitHeld, "run", "outer", "--", os.Args[0], "run", "-n", "job", "--", "true")
		require.NoError(t, lease.Release(t.Context()))
		require.Empty(t, f.exits(t, exitOK, "run", "job", "--", "true").err)
		require.Equal(t, []string{"redlock:seal:" + c.sealed}, f.matching(t, "redlock:seal:*"))
	}
}

func TestAnEmptyOrOddPrefixNeedsOnlyOneSeal(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	for _, prefix := range []string{"", "__LOCK__:"} {
		f := prefixedFleet(t, prefix, prefix)
		f.servers[0].Kill()
		f.exits(t, exitOK, "run", "job", "--", "true")
		require.NoError(t, f.servers[1].Restart(t.Context(), true))
		require.Equal(t, f.exits(t, exitOK, "--prefix="+prefix, "acl"), f.exits(t, exitOK, "acl"))
	}
}

func TestReconfigureAndRetireUseASealedEmptyPrefix(t *testing.T) {
	t.Parallel()
	f, to := prefixedFleet(t, "", ""), prefixedFleet(t, "")
	f.exits(t, exitOK, "--list-version=1", "reconfigure", "--from", strings.Join(f.addrs(), ","), "--to", strings.Join(to.addrs(), ","))
	f.exits(t, exitConfig, "run", "-n", "job", "--", "true")
	f.exits(t, exitOK, "--list-version=1", "init", "--retire", to.addrs()[0])
	require.Equal(t, []string{"redlock:seal:"}, to.matching(t, "redlock:seal:*"))
}

func TestAnEmptyOrOddPrefixIsNotSealedOnNewServers(t *testing.T) {
	t.Parallel()
	f := prefixedFleet(t, "${APP}:")
	for _, args := range [][]string{{"init"}, {"check", "--seal"}, {"ls"}, {"run", "job", "--", "true"}, {"elect", "job", "--", "true"}, {"bench", "--nodes", f.addrs()[0]}} {
		require.Contains(t, f.exits(t, exitUsage, args...).err, "--prefix='${APP}:'")
	}
	require.Empty(t, f.matching(t, "*"))
	f.env = append(f.env, "REDLOCK_PREFIX=")
	f.exits(t, exitOK, "init")
	require.Equal(t, []string{"redlock:seal:lock:"}, f.matching(t, "redlock:seal:*"))
}

func TestAnOddPrefixWaitsForTheNodes(t *testing.T) {
	t.Parallel()
	f := prefixedFleet(t, "__LOCK__:", "__LOCK__:")
	for _, s := range f.servers {
		s.Kill()
	}
	f.exits(t, 9, "run", "--wait=10ms", "--exit-no-quorum=9", "job", "--", "true")
	for _, args := range [][]string{{"run"}, {"run", "--wait=0", "--quorum-wait=1m"}} {
		cmd := process(t, f.env, append(args, "job", "--", "true")...)
		errs, err := cmd.StderrPipe()
		require.NoError(t, err)
		require.NoError(t, cmd.Start())
		line, _ := bufio.NewReader(errs).ReadString('\n')
		require.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
		require.EqualError(t, cmd.Wait(), "exit status 143")
		require.Contains(t, line, "waiting for the nodes")
	}
}

func TestAPrefixThatTheACLForbidsIsNotInUse(t *testing.T) {
	t.Parallel()
	f := prefixedFleet(t, "", "", "lock:")
	rules := strings.Fields(f.exits(t, exitOK, "--prefix=lock:", "acl").out)[3:]
	for _, s := range f.servers {
		require.NoError(t, redistest.Admin(t, s).ACLSetUser(t.Context(), "app", rules...).Err())
	}
	f.env = append(f.env, "REDLOCK_NODES=redis://app:PASSWORD@"+strings.Join(f.addrs(), ",redis://app:PASSWORD@"))
	require.Empty(t, f.exits(t, exitOK, "run", "-n", "job", "--", "true").err)
	f.env = append(f.env, "REDLOCK_PREFIX=${APP}:")
	f.exits(t, exitUsage, "run", "-n", "job", "--", "true")
}

func TestFromEnvChecksAnEmptyOrOddPrefixAgainstTheSeals(t *testing.T) {
	testmain.Long(t)
	for name, c := range map[string]struct {
		variable     string
		sealed       []string
		key, refusal string
		warns        bool
	}{
		"odd and in use":        {variable: "__LOCK__:", sealed: []string{"__LOCK__:"}, key: "__LOCK__:job"},
		"quoted and in use":     {variable: "'a:'", sealed: []string{"'a:'"}, refusal: "quotes"},
		"odd and new":           {variable: "__LOCK__:", sealed: []string{"lock:"}, refusal: `WithKeyPrefix("__LOCK__:")`},
		"empty, default in use": {sealed: []string{"lock:"}, key: "lock:job"},
		"empty and in use":      {sealed: []string{""}, refusal: `WithKeyPrefix("")`},
		"empty, both in use":    {sealed: []string{"", "lock:"}, key: "lock:job", warns: true},
	} {
		t.Run(name, func(t *testing.T) {
			f := prefixedFleet(t, c.variable, c.sealed...)
			for name, value := range newEnvironment(f.env) {
				t.Setenv(name, value)
			}

			var log bytes.Buffer
			l, err := redlock.FromEnv(redlock.WithLogger(logTo(&log)))
			require.Equal(t, c.warns, log.Len() > 0)
			if c.refusal != "" {
				require.ErrorIs(t, err, redlock.ErrConfig)
				require.ErrorContains(t, err, c.refusal)

				// The refused prefix is accepted as an option.
				l, err = redlock.FromEnv(redlock.WithKeyPrefix(c.variable))
				require.NoError(t, err)
				require.NoError(t, l.Close())
				return
			}

			require.NoError(t, err)
			defer l.Close()
			_, err = l.TryAcquire(t.Context(), "job")
			require.NoError(t, err)
			require.NotEmpty(t, f.matching(t, c.key))
		})
	}
}

func TestFromEnvWithAnEmptyPrefixStartsWhileTheNodesAreDown(t *testing.T) {
	server := redistest.Start(t, 1, redisproc.Options{})[0]
	server.Kill()
	t.Setenv("REDLOCK_NODES", server.Addr())
	t.Setenv("REDLOCK_PREFIX", "")
	l, err := redlock.FromEnv()
	require.NoError(t, err)
	require.NoError(t, l.Close())
}

func TestSealsUnderTheReservedPrefixAreIgnored(t *testing.T) {
	t.Parallel()
	const prefix = "redlock: "
	f := prefixedFleet(t, prefix)
	f.exits(t, exitOK, "--prefix="+prefix, "--max-ttl=20s", "init")

	require.Contains(t, f.exits(t, exitUsage, "inspect", "job").err, "white space")
	require.NotContains(t, f.exits(t, exitFailed, "--prefix="+prefix, "--json", "check").out, "max_ttl_from_seal")
}
