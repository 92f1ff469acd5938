package cli

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// withoutTTLs is the fleet's environment on a host that has set neither the TTL nor the max TTL.
func (f *fleet) withoutTTLs(more ...string) []string {
	return append(slices.DeleteFunc(slices.Clone(f.env), func(v string) bool { return strings.Contains(v, "TTL=") }), more...)
}

func TestReadingCommandsTakeTheMaxTTLFromTheSeals(t *testing.T) {
	testmain.Long(t)
	for _, ttl := range []string{"1m", "5s"} { // on either side of the default
		f := fleetOf(t, ttl, "2s")
		require.Zero(t, run(t, f.env, "run", "--once-per", "1h", "job", "--", "true").code)
		for _, env := range [][]string{f.withoutTTLs(), f.withoutTTLs("REDLOCK_TTL="+ttl, "REDLOCK_MAX_TTL=\r"), f.withoutTTLs("REDLOCK_TTL=8s")} {
			for line, says := range map[string]string{
				"history job": "succeeded", "ls --jobs": "succeeded", "inspect job --json": "succeeded", "top --count 1": "voting=3/3",
			} {
				r := call(t, env, strings.Fields(line)...)
				require.Contains(t, r.out, says, "%s: %s", line, r.err)
				require.Empty(t, r.err, line)
			}
		}
	}
}

func TestAMaxTTLThatIsSetIsNotReplaced(t *testing.T) {
	f := fleetOf(t, "1m", "2s")
	const warning = "sealed for a max TTL of 1m0s, not 10s"
	for _, line := range []string{"inspect job", "ls", "top --count 1"} {
		require.Equal(t, 1, strings.Count(call(t, f.withoutTTLs("REDLOCK_MAX_TTL=10s"), strings.Fields(line)...).err, warning), line)
		require.Empty(t, call(t, f.env, strings.Fields(line)...).err, line)
	}
	r := call(t, f.withoutTTLs(), "--max-ttl", "10s", "history", "job")
	require.Equal(t, exitNoQuorum, r.code)
	require.Contains(t, r.err, "is sealed for another setting")
}

func TestOnlyReadingCommandsTakeTheMaxTTLFromTheSeals(t *testing.T) {
	f := fleetOf(t, "1m", "2s")
	require.NoError(t, f.servers[2].Restart(t.Context(), true))
	for _, line := range []string{"inspect job", "ls", "ls --jobs", "history job", "top --count 1", "check"} {
		call(t, f.withoutTTLs(), strings.Fields(line)...)
		require.Empty(t, f.seal(t, 2), line)
	}

	for _, c := range []struct {
		line string
		code int
	}{{"check --seal", exitFailed}, {"init", exitConfig}, {"reset --yes job", exitConfig}, {"run --wait 0s job -- true", exitConfig}} {
		r := call(t, f.withoutTTLs(), strings.Fields(c.line)...)
		require.Equal(t, c.code, r.code, c.line)
		require.Contains(t, r.err, "another setting", c.line)
		require.Empty(t, f.seal(t, 2), c.line)
	}
}

func TestTheMaxTTLOfMostSealsCounts(t *testing.T) {
	f := fleetOf(t, "1m", "2s")
	ours := f.seal(t, 0)
	with := func(old, text string) string { return strings.Replace(ours, old, text, 1) }

	for name, seals := range map[string][3]string{
		"an old snapshot": {with("|60000|", "|90000|"), ours, ours},
		"not in force":    {with("strict|3|60000", "void|3|90000"), "nonsense", ours},
		"out of range":    {with("|60000|", "|1|"), with("|60000|", "|999999999999|"), ours},
	} {
		for i, text := range seals {
			c := redis.NewClient(&redis.Options{Addr: f.servers[i].Addr()})
			require.NoError(t, c.Set(t.Context(), "redlock:seal:lock:", text, 0).Err())
			require.NoError(t, c.Close())
		}

		a, err := read(t, f.withoutTTLs()...)
		require.NoError(t, err)
		a.ctx = t.Context()
		l, err := a.observer()
		require.NoError(t, err)
		require.NoError(t, l.Close())

		require.Equal(t, duration(time.Minute), a.flags.MaxTTL, name)
	}
}

func TestAShortSealedMaxTTLKeepsTheNodeTimeout(t *testing.T) {
	f := fleetOf(t, "100ms", "2s")
	// The test cannot set a node timeout. Virtual time stands still while a reply is awaited, so the default is never missed.
	synctest.Test(t, func(t *testing.T) {
		a, err := read(t, f.env[0])
		require.NoError(t, err)
		l, err := a.observer()
		require.NoError(t, err)
		require.NoError(t, l.Close())
		require.Equal(t, duration(100*time.Millisecond), a.flags.MaxTTL)
		require.Equal(t, defaultNodeTimeout, a.flags.NodeTimeout)
	})
}
