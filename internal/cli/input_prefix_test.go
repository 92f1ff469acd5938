package cli

import (
	"fmt"
	"io"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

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
		f.exits(t, exitOK, "--prefix="+prefix, "init", "--force")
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
	l, err := redlock.New(mustNodes(t, f), redlock.WithKeyPrefix(prefix), redlock.WithNodeTimeout(2*time.Second), redlock.WithLogger(logTo(io.Discard)))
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

// doubtfulPrefixes are values of REDLOCK_PREFIX that are refused, although a deployment may use them.
var doubtfulPrefixes = []string{"", "__LOCK__:", "${APP}:", "'a:'", "lock: ", "# empty", `-"a"`, "\ufeffa:"}

func TestADoubtfulPrefixIsRefusedByEveryCommandThatUsesIt(t *testing.T) {
	t.Parallel()
	f := prefixedFleet(t, "")
	node := f.addrs()[0]

	for _, prefix := range []string{"", "${APP}:"} {
		env := append(slices.Clone(f.env), "REDLOCK_PREFIX="+prefix)
		for _, line := range []string{
			"run job -- true", "elect job -- true", "inspect job", "ls", "history job", "top --count=1", "break job --token=t --yes", "reset job --yes",
			"init", "init --retire " + node, "reconfigure --from " + node + " --to " + node, "check", "check --seal", "bench --nodes " + node, "chaos -- true",
			"acl", "acl --sentinel=false",
		} {
			r := call(t, env, strings.Fields(line)...)
			require.Equal(t, exitUsage, r.code, "%s: %s", line, r.err)
			require.Regexp(t, `^redlock: REDLOCK_PREFIX: .*unset .* for the default prefix "lock:"`, r.err, line)
			require.Contains(t, r.err, "give --prefix='"+prefix+"'", line)
		}
	}

	require.Empty(t, f.matching(t, "*"))
}

func TestADoubtfulPrefixStopsNoCommandThatIgnoresIt(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"version", "help", "man", "completion bash", "demo", "acl --sentinel", "bench --self-hosted 1", "chaos", "chaos --judge log", "chaos --nodes h -- PROGRAM"} {
		t.Run(line, func(t *testing.T) {
			a := &app{env: environment{"REDLOCK_PREFIX": ""}, flags: &grammar{}}
			args, command, _ := strings.Cut(line, " -- ")
			a.command = strings.Fields(command)
			parser, err := a.parser()
			require.NoError(t, err)

			_, err = parser.Parse(strings.Fields(args))
			require.NoError(t, err)
		})
	}
}

// The advice is typed into a shell, with the variable still set.
func TestTheAdviceForADoubtfulPrefixReachesItsLocks(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	f := prefixedFleet(t, "", doubtfulPrefixes...)

	for _, prefix := range doubtfulPrefixes {
		f.env = append(f.env, "REDLOCK_PREFIX="+prefix)
		lease := f.holdUnder(t, prefix)
		refusal := f.exits(t, exitUsage, "run", "-n", "job", "--", "true").err

		shell := exec.Command("sh", "-c", "printf %s "+regexp.MustCompile(`--prefix=('.*'|".*")`).FindString(refusal))
		shell.Env = f.env
		flag, err := shell.Output()
		require.NoError(t, err, refusal)

		f.exits(t, exitHeld, string(flag), "run", "-n", "job", "--", "true")
		require.NoError(t, lease.Release(t.Context()))
		f.exits(t, exitOK, string(flag), "run", "job", "--", "true")
	}
}

func TestNoFlagIsAdvisedForAnInvalidPrefix(t *testing.T) {
	t.Parallel()
	for _, prefix := range []string{"a:\r", strings.Repeat("a", 128) + " "} {
		r := call(t, []string{"REDLOCK_PREFIX=" + prefix}, "acl")
		requireUsageError(t, r, "correct the variable")
		require.NotContains(t, r.err, "--prefix")
	}
}

func TestARefusedPrefixShowsNoSecret(t *testing.T) {
	t.Setenv("REDLOCK_NODES", "127.0.0.1:1")
	for _, prefix := range []string{"a:REDLOCK_PASSWORD=s3cret", "a:\nDB_TOKEN=s3cret", `"redis://:s3cret@h"`} {
		r := call(t, []string{"REDLOCK_PREFIX=" + prefix}, "acl")
		requireUsageError(t, r, "correct the variable")
		require.NotContains(t, r.err, "s3cret")

		t.Setenv("REDLOCK_PREFIX", prefix)
		_, err := redlock.FromEnv()
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.NotContains(t, err.Error(), "s3cret")
	}
}

func TestFromEnvRefusesADoubtfulPrefixThatIsInUse(t *testing.T) {
	f := prefixedFleet(t, "", doubtfulPrefixes...)
	t.Setenv("REDLOCK_NODES", strings.Join(f.addrs(), ","))
	t.Setenv("REDLOCK_NODE_TIMEOUT", "2s")

	for _, prefix := range doubtfulPrefixes {
		t.Setenv("REDLOCK_PREFIX", prefix)
		lease := f.holdUnder(t, prefix)

		_, err := redlock.FromEnv()
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.ErrorContains(t, err, fmt.Sprintf("give WithKeyPrefix(%q)", prefix))

		l, err := redlock.FromEnv(redlock.WithKeyPrefix(prefix))
		require.NoError(t, err)
		_, err = l.TryAcquire(t.Context(), "job")
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.NoError(t, l.Close())
		require.NoError(t, lease.Release(t.Context()))
	}
}

func TestReconfigureAndRetireTakeTheEmptyPrefix(t *testing.T) {
	t.Parallel()
	f, to := prefixedFleet(t, "", ""), prefixedFleet(t, "")
	f.exits(t, exitOK, "--prefix=", "--list-version=1", "reconfigure", "--from", strings.Join(f.addrs(), ","), "--to", strings.Join(to.addrs(), ","))
	f.exits(t, exitConfig, "--prefix=", "run", "-n", "job", "--", "true")
	f.exits(t, exitOK, "--prefix=", "--list-version=1", "init", "--retire", to.addrs()[0])
	require.Equal(t, []string{"redlock:seal:"}, to.matching(t, "redlock:seal:*"))
}

func TestSealsUnderTheReservedPrefixAreIgnored(t *testing.T) {
	t.Parallel()
	const prefix = "redlock: "
	f := prefixedFleet(t, prefix)
	f.exits(t, exitOK, "--prefix="+prefix, "--max-ttl=20s", "init", "--force")

	require.Contains(t, f.exits(t, exitUsage, "inspect", "job").err, "white space")
	require.NotContains(t, f.exits(t, exitFailed, "--prefix="+prefix, "--json", "check").out, "max_ttl_from_seal")
}
