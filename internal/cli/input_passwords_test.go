package cli

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestAPasswordFileThatIsNotThereIsNamed(t *testing.T) {
	for _, name := range []string{"REDLOCK_PASSWORD_FILE", "REDLOCK_SENTINEL_PASSWORD_FILE"} {
		r := call(t, []string{"REDLOCK_NODES=" + deadNodes(t), name + "=/no/such"}, "check")
		requireUsageError(t, r, name+" cannot be read: no such file or directory")
	}
}

// A script that locks by itself works by hand; under another redlock it lacks the password, and is told why.
func TestANestedRedlockReportsThatPasswordsWereWithheld(t *testing.T) {
	require.Equal(t, []string{"A=b"}, environment{"A": "b"}.forChild(config.Passwords{}))
	inner := environment{"REDLOCK_PASSWORD": "x"}.forChild(config.Passwords{})
	require.Equal(t, []string{"REDLOCK_KEPT=credentials"}, inner)
	require.Equal(t, inner, newEnvironment(inner).forChild(config.Passwords{}), "also two further in")
	const why = "the outer redlock does not pass passwords"
	require.Contains(t, call(t, inner, "check").err, why)
	require.NotContains(t, call(t, nil, "check").err, why)
	a := &app{env: newEnvironment(inner)}
	require.Contains(t, a.passwordHint("refused NOAUTH Authentication required."), why)
	require.Empty(t, a.passwordHint("held by another"))
}

func TestAnEmptyPasswordFileIsNamed(t *testing.T) {
	file := filepath.Join(t.TempDir(), "password")
	require.NoError(t, os.WriteFile(file, []byte("\n"), 0o600))
	f := longFleet(t)
	env := slices.Concat(f.env, []string{"REDLOCK_PASSWORD_FILE=" + file})
	r := run(t, env, "run", "job", "--", "true")
	require.Zero(t, r.code, "right for servers without a password: %s", r.err)
	for _, s := range f.servers {
		c := redis.NewClient(&redis.Options{Addr: s.Addr()})
		require.NoError(t, c.ConfigSet(t.Context(), "requirepass", "x").Err())
		require.NoError(t, c.Close())
	}
	require.Contains(t, run(t, env, "run", "--wait", "0s", "job", "--", "true").err, "the file that REDLOCK_PASSWORD_FILE names is empty")
}

// A second read would wait for a writer that has gone.
func TestAPasswordPipeIsReadOnce(t *testing.T) {
	f := longFleet(t)
	defer f.hold(t, "job")()
	piped := func(args ...string) said {
		pipe := namedPipe(t)
		_, wait := startOnPipe(t, slices.Concat(f.env, []string{"REDLOCK_PASSWORD_FILE=" + pipe}), args...)
		require.NoError(t, awaitReader(t, pipe).Close())
		return wait()
	}
	require.Equal(t, exitHeld, piped("run", "--wait", "0s", "job", "--", "true").code)
	require.Equal(t, exitConfig, piped("reconfigure", "--from", f.addrs()[0], "--to", "no-such-scheme://").code)

	_, wait := startOnPipe(t, []string{"REDLOCK_PASSWORD_FILE=" + namedPipe(t)}, "--nonsense")
	require.Equal(t, exitUsage, wait().code, "a command that needs no password reads none")
}

// However a password is given, it appears in no error, no log and not in the child's environment.
func TestNoSecretLeavesTheProcess(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	const secret = "S3CRET"
	file := filepath.Join(t.TempDir(), "password")
	require.NoError(t, os.WriteFile(file, []byte(secret), 0o600))
	f := longFleet(t)

	// These servers want another password, so that every login fails.
	guarded := fleet{servers: redistest.Start(t, 3, redisproc.Options{})}
	for _, addr := range guarded.addrs() {
		c := redis.NewClient(&redis.Options{Addr: addr})
		require.NoError(t, c.ConfigSet(t.Context(), "requirepass", "another").Err())
		require.NoError(t, c.Close())
	}
	up := strings.Join(guarded.addrs(), ",")

	// init and run exit with exitConfig if the login is refused, and with exitNoQuorum if the node timeout comes first.
	refusedOrLate := []int{exitConfig, exitNoQuorum}
	commands := []struct {
		line  string
		codes []int
	}{
		{"inspect x", []int{exitNoQuorum}},
		{"check", []int{exitFailed}},
		{"--json check", []int{exitFailed}},
		{"init", refusedOrLate},
		{"run --wait 0s x -- env", refusedOrLate},
		{"--nonsense", []int{exitUsage}},
	}

	// A failed connection shows no password.
	for _, env := range [][]string{
		{"REDLOCK_NODES=" + up, "REDLOCK_PASSWORD=" + secret},
		{"REDLOCK_NODES=" + up, "REDLOCK_PASSWORD_FILE=" + file},
		{"REDLOCK_NODES=redis://u:" + secret + "@" + strings.ReplaceAll(up, ",", ",u:"+secret+"@")},
		{"REDLOCK_NODES=redis+sentinel://" + up + "/main", "REDLOCK_SENTINEL_PASSWORD=" + secret, "REDLOCK_PASSWORD=" + secret},
		{"REDLOCK_NODES=redis+sentinel://" + up + "/main?sentinel_password=" + secret},
		{"REDLOCK_NODES=redis+cluster://u:" + secret + "@" + up},
		{"REDLOCK_NODES=rediss://u:" + secret + "@" + f.servers[0].Addr()},
	} {
		for _, c := range commands {
			r := call(t, env, strings.Fields(c.line)...)
			require.NotContains(t, r.out+r.err, secret, "%v %s", env, c.line)
			require.Contains(t, c.codes, r.code, "%v %s: %s", env, c.line, r.err)
			require.NotContains(t, r.err, "command line", "%v %s", env, c.line)
		}
	}

	// Nor does a usage error.
	addr := guarded.servers[0].Addr()
	for _, node := range []string{"redis://u:" + secret + "@" + addr, "redis+sentinel://" + addr + "/n?sentinel_password=" + secret} {
		for _, c := range []struct {
			args []string
			says string
		}{
			{[]string{node, "check"}, "unexpected argument (an address with a password)"},
			{[]string{"--nodes", node, "--nonsense"}, "unknown flag --nonsense"},
			{[]string{"--nodes", node, "--nodes", node, "inspect"}, `expected "<name>"`},
			{[]string{"--nodes=" + node, "check", node}, "unexpected argument (an address with a password)"},
		} {
			r := call(t, nil, c.args...)
			require.Equal(t, exitUsage, r.code, "%q: %s", c.args, r.err)
			require.Contains(t, r.err, c.says, "%q", c.args)
			require.NotContains(t, r.out+r.err, secret, "%q", c.args)
		}
	}

	// A command that does run finds no password in its environment.
	r := run(t, append(f.env, "REDLOCK_SENTINEL_PASSWORD="+secret, "REDLOCK_SENTINEL_PASSWORD_FILE="+file), "run", "x", "--", "env")
	require.Equal(t, 0, r.code, r.err)
	require.Contains(t, r.out, "REDLOCK_FENCE=")
	require.NotContains(t, r.out, secret)
	require.NotContains(t, r.out, "PASSWORD")
}

func TestForChild_SortsVariablesAndWithholdsListsWithPasswords(t *testing.T) {
	var env []string
	for _, name := range "ABCDEFGHIJKLMNOP" {
		env = append(env, string(name)+"=1")
	}
	require.Equal(t, env, newEnvironment(env).forChild(config.Passwords{}))
	for _, name := range []string{"REDLOCK_NODES", "REDLOCK_FROM", "REDLOCK_TO", "REDLOCK_GONE", "REDLOCK_RETIRE"} {
		require.Equal(t, []string{"REDLOCK_KEPT=credentials"}, environment{name: "u:p@a\r\nREDIS://b"}.forChild(config.Passwords{}), name)
		require.Equal(t, []string{name + "=a\nb"}, environment{name: "a\nb"}.forChild(config.Passwords{}))
	}
}

func TestForChild_WithholdsALoginThatMayBeAPassword(t *testing.T) {
	for _, list := range []string{
		"redis://S3CRET@a", "S3CRET@a", "a,rediss://S3CRET@b/1", "redis+cluster://S3CRET@a,b", "unix://S3CRET@/run/redis.sock", "redis://S3/CRET@a", "redis://S3,CRET@a",
		"redis+sentinel://S3CRET@a,b/main?sentinel_password_file=/p", "redis://u@a?password_file=/p,redis://S3CRET@b",
	} {
		env := environment{"REDLOCK_NODES": list, "REDLOCK_TO": list, "REDLOCK_SENTINEL_PASSWORD": "x"}
		require.Equal(t, []string{"REDLOCK_KEPT=credentials"}, env.forChild(config.Passwords{}), list)
	}

	for _, env := range []environment{
		{"REDLOCK_NODES": "redis://redlock@a?password_file=/p"},
		{"REDLOCK_NODES": "redis://redlock@a?auth_empty_password=true"},
		{"REDLOCK_NODES": "unix:///run/redis@main/redis.sock"},
		{"REDLOCK_NODES": "rediss://a?ca_file=/ca@main"},
	} {
		require.Contains(t, env.forChild(config.Passwords{}), "REDLOCK_NODES="+env["REDLOCK_NODES"])
	}
}

func TestRun_PassesALoginOnOnlyIfItHasAPassword(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t, 1, redisproc.Options{})[0]
	list := "redis://default@" + server.Addr() // this user takes any password

	for password, want := range map[string]string{"x\n": list, "\n": ""} {
		file := filepath.Join(t.TempDir(), "password")
		require.NoError(t, os.WriteFile(file, []byte(password), 0o600))
		env := []string{"REDLOCK_NODES=" + list, "REDLOCK_PASSWORD_FILE=" + file, "REDLOCK_NODE_TIMEOUT=2s"}

		r := run(t, env, "run", "--unsafe-test-mode", "job", "--", "sh", "-c", `printf %s "$REDLOCK_NODES"`)

		require.Zero(t, r.code, r.err)
		require.Equal(t, want, r.out)
	}
}

func TestAListInTheWrongPlaceShowsNoPassword(t *testing.T) {
	const list = "u:S3CRET@a\nREDIS://b"
	for _, args := range [][]string{{list, "check"}, {"--ttl", list, "check"}} {
		r := call(t, nil, args...)
		require.Equal(t, exitUsage, r.code)
		require.NotContains(t, r.err, "S3CRET")
	}
}

func TestPasswordWarning_CoversEveryFlagWithAddresses(t *testing.T) {
	// The port is no number, so each command ends before it connects.
	const plain, secret = "redis://127.0.0.1:x", "redis://:S3CRET@127.0.0.1:x"
	const warning = "warning: a password on the command line"

	for _, args := range [][]string{
		{"reconfigure", "--from", secret, "--to", plain},
		{"reconfigure", "--from", plain, "--to=" + secret},
		{"reconfigure", "--from", plain, "--to", plain, "--gone", secret},
		{"init", "--nodes", plain, "--retire", secret},
	} {
		r := call(t, nil, args...)

		require.Equal(t, 1, strings.Count(r.err, warning), "%q: %s", args, r.err)
		require.NotContains(t, r.out+r.err, "S3CRET")
	}

	fromVariable := call(t, []string{"REDLOCK_FROM=" + secret}, "reconfigure", "--to", plain)
	require.NotContains(t, fromVariable.err, warning)
}

func TestUsageError_HidesAnAddressThatBeginsWithAnother(t *testing.T) {
	const address = "redis://127.0.0.1:1?password=staging"

	r := call(t, nil, "--nodes", address, "check", address+"-K7x2q")

	require.Equal(t, exitUsage, r.code)
	require.Contains(t, r.err, "(an address with a password)")
	require.NotContains(t, r.err, "K7x2q")
}
