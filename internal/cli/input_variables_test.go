package cli

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/config"
)

// read parses a command line that is not run.
func read(t *testing.T, env ...string) (*app, error) {
	t.Helper()
	a := &app{ctx: t.Context(), env: newEnvironment(env), flags: &grammar{}, stdout: t.Output(), stderr: t.Output()}
	p, err := a.parser()
	require.NoError(t, err)
	_, err = p.Parse([]string{"check"})
	return a, err
}

func TestAnEmptyVariableIsNotSet(t *testing.T) {
	a, err := read(t, "REDLOCK_TTL=", "REDLOCK_MAX_TTL=", "REDLOCK_NODES=", "REDLOCK_BEST_EFFORT=", "REDLOCK_LIST_VERSION=", "REDLOCK_NODE_TIMEOUT=")
	require.NoError(t, err)
	require.Equal(t, duration(10*time.Second), a.flags.TTL)
	require.Empty(t, a.flags.Nodes)
}

// docker run --env-file leaves quotes around a value, and Windows a carriage return. Neither is part of the value.
func TestQuotesAndLineEndsAreTrimmedFromVariablesExceptThePrefix(t *testing.T) {
	for _, wrapped := range []string{"%", `"%"`, "'%'", "%\r", "\"%\"\r"} {
		in := func(value string) string { return strings.ReplaceAll(wrapped, "%", value) }
		a, err := read(t, "REDLOCK_NODES="+in("a:1,b:1,c:1"), "REDLOCK_TTL="+in("2s"))
		require.NoError(t, err, "%q", wrapped)
		require.Equal(t, []string{"a:1,b:1,c:1"}, a.flags.Nodes)
		require.Equal(t, duration(2*time.Second), a.flags.TTL)
		r := call(t, []string{"REDLOCK_PREFIX=" + in("app:")}, "acl")
		if wrapped == "%" {
			require.Zero(t, r.code)
		} else {
			require.Contains(t, r.err, "correct the variable", "%q: whether it belongs there is not ours to guess", wrapped)
		}
	}
}

func TestAWrongVariableIsNamed(t *testing.T) {
	r := call(t, []string{"REDLOCK_TTL=10"}, "check")
	require.Equal(t, exitUsage, r.code)
	require.Contains(t, r.err, `REDLOCK_TTL: "10" is not a duration`)
	require.NotContains(t, r.err, "--ttl:")
	r = call(t, []string{"REDLOCK_TTL=5s"}, "--ttl", "10", "check")
	require.Contains(t, r.err, `--ttl: "10" is not a duration`)
}

func TestVariables_AMisspeltOneIsRefused(t *testing.T) {
	for name, ours := range map[string]string{
		"REDLOCK_NODE": "REDLOCK_NODES", "REDLOCK_MAXTTL": "REDLOCK_MAX_TTL", "redlock_nodes": "REDLOCK_NODES",
		"REDLOCK_TLL": "REDLOCK_TTL", "REDLOCK_PASSWRD": "REDLOCK_PASSWORD", "REDLOCK_PASSWORDFILE": "REDLOCK_PASSWORD_FILE",
		"REDLOCK_WIAT": "REDLOCK_WAIT", "REDLOCK_TTL_MAX": "REDLOCK_MAX_TTL", "REDLOCK_SCHEDUL": "REDLOCK_SCHEDULE",
		"REDLOK_ONCE_PER": "REDLOCK_ONCE_PER", "RED_LOCK_PREFIX": "REDLOCK_PREFIX", "REDLOCK_ONCE-PER": "REDLOCK_ONCE_PER",
		"REDLOCK_ONCEPER": "REDLOCK_ONCE_PER", "REDLOCK_ONCE_PRE": "REDLOCK_ONCE_PER", "REDLOCK_SCHEDUEL": "REDLOCK_SCHEDULE",
		"REDLOCK_PERFIX": "REDLOCK_PREFIX", "REDLOK_MAXTTL": "REDLOCK_MAX_TTL", "REDLOCK_NO_DES": "REDLOCK_NODES",
		"REDLOCK_NO_SIGNAL_COMMAND_ONLY": "REDLOCK_SIGNAL_COMMAND_ONLY=false", "REDLOCK_NO_BEST_EFFORT": "REDLOCK_BEST_EFFORT=false",
	} {
		r := call(t, []string{name + "=S3CRET"}, "run", "x", "--", "true")
		requireUsageError(t, r, name+" is not read; is it meant for "+ours+"?")
		require.NotContains(t, r.err, "S3CRET")

		require.Zero(t, call(t, []string{name + "=x"}, "help", "run").code)
	}
}

func TestVariables_ThoseOfOthersAreAccepted(t *testing.T) {
	for who, names := range map[string]string{
		"Kubernetes":     "PORT SERVICE_HOST SERVICE_PORT PORT_6379_TCP SENTINEL_PORT SENTINEL_SERVICE_PORT_REDIS NODES_SERVICE_HOST",
		"run":            "NAME FENCE UNTIL TICK KEPT INHERITED",
		"chaos":          "ACTION NODE HOST PORT INDEX",
		"a script":       "VERSION REDIS_IMAGE BIN HOME URL NODES_A NODES_2 NODE_1 NODE1 TTL_S WAIT_S JOB RETRY",
		"other commands": "JOBS SEED MAX_TERM",
	} {
		env := []string{"OTHER_NODE=1", "REDIS_TTL=1", "_REDLOCK_NODES=1"}
		for name := range strings.FieldsSeq(names) {
			env = append(env, "REDLOCK_"+name+"=1")
		}

		requireUsageError(t, call(t, env, "run", "x", "--", "true"), noNodes)
		requireUsageError(t, call(t, env, "init"), noNodes)
		require.Empty(t, call(t, env, "acl").err, who)
	}
}

// The variable of another command's flag may be close to one that this command reads.
func TestVariables_ThoseOfAllFlagsAreAccepted(t *testing.T) {
	parser, err := (&app{flags: &grammar{}}).parser()
	require.NoError(t, err)
	var env []string
	for _, flag := range flagNames(parser.Model) {
		env = append(env, config.Name(flag)+"=")
	}

	requireUsageError(t, call(t, env, "--prefix=a:", "run", "x", "--", "true"), noNodes)
}

// A service may share its environment with the command.
func TestFromEnv_TakesNoVariableOfTheCommandForATypo(t *testing.T) {
	parser, err := (&app{flags: &grammar{}}).parser()
	require.NoError(t, err)
	for _, flag := range flagNames(parser.Model) {
		t.Setenv(config.Name(flag), "")
	}
	t.Setenv("REDLOCK_NODES", "h")

	l, err := redlock.FromEnv(redlock.WithKeyPrefix("shop:"))
	require.NoError(t, err)
	require.NoError(t, l.Close())
}

func TestInvalidUTF8IsRefused(t *testing.T) {
	for _, args := range [][]string{{"inspect", "a\xff"}, {"run", "a\xfe", "--", "true"}, {"--prefix", "\xff", "check"}} {
		r := call(t, nil, args...)
		require.Equal(t, exitUsage, r.code, "%q", args)
		require.Contains(t, r.err, "not valid UTF-8")
	}
	requireUsageError(t, call(t, []string{"REDLOCK_PREFIX=\xff"}, "check"), "REDLOCK_PREFIX is not valid UTF-8")
}

// The command and FromEnv accept and refuse the same values of each variable.
func TestFromEnvAcceptsTheSameValuesAsTheCommand(t *testing.T) {
	for name, values := range map[string][]string{
		"REDLOCK_TTL": {"", "5s", "5", "1m", "-1s", "0s", `"5s"`}, "REDLOCK_MAX_TTL": {"", "1m", "x", "5s"}, "REDLOCK_NODE_TIMEOUT": {"", "0s", "20ms", "20"},
		"REDLOCK_PREFIX": {"", "a:", "'a:'", "a:\r", "\xff", "redlock:", "a: # why", "${X}", "{a}:"}, "REDLOCK_LIST_VERSION": {"", "0", "7", "-1", "x", "1.5", "9999999"},
		"REDLOCK_BEST_EFFORT": {"", "true", "FALSE", "1", "yes", "no", "on", "t"}, "REDLOCK_NODES": {"h", "h,h2:1,", "h:x", "h,h", `"h,h2"`, ",", "h\r\nh2\r\n", "REDIS://h,REDIS://h2"},
		"REDLOCK_PASSWORD_FILE": {"", "/no/such"},
	} {
		for _, value := range values {
			t.Setenv("REDLOCK_NODES", "h")
			t.Setenv(name, value)

			a, command := read(t, os.Environ()...)
			if command == nil {
				a.given = map[string]bool{}
				a.adjustDefaults()
				var l *redlock.Locker
				if l, command = a.locker(); command == nil {
					require.NoError(t, l.Close())
				}
			}

			l, service := redlock.FromEnv()
			if service == nil {
				require.NoError(t, l.Close())
			}

			require.Equal(t, command == nil, service == nil, "%s=%q: the command says %v, a service %v", name, value, command, service)
		}
		require.NoError(t, os.Unsetenv(name))
	}
}
