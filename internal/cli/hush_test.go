package cli

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// While nodes give no votes, cron mails from a host that ran the job or failed, and from no other.
func TestWhoComesTooLateIsSilentInAnOutage(t *testing.T) {
	f := longFleet(t)
	f.env = append(f.env, "REDLOCK_NODE_TIMEOUT=2s")
	job := func(name, wait string) said {
		return run(t, f.env, "run", "--once-per", "1h", "--wait", wait, "--exit-held", "0", name, "--", "true")
	}
	f.servers[0].Kill()
	require.Contains(t, job("backup", "1m").err, outages[0], "who runs the job")
	require.Equal(t, said{}, job("backup", "1m"))
	for _, s := range f.servers {
		require.NoError(t, s.Restart(t.Context(), true))
	}
	failed := job("report", "0s")
	require.Equal(t, exitNoQuorum, failed.code)
	require.Contains(t, failed.err, outages[1])
}

func TestHushKeepsOnlyOutagesBack(t *testing.T) {
	require.False(t, (&runCmd{}).hushed(), "it may wait for ever")
	require.False(t, (&runCmd{ExitHeld: exitHeld, Wait: new(duration)}).hushed(), "it speaks anyway")
	var out strings.Builder
	h := &hush{w: lineWriter{&out}}
	log := logTo(h)
	log.Warn(outages[1])
	log.Warn(outages[1])
	require.Empty(t, out.String())
	log.Warn("redlock: another client votes on other servers, so both may hold the same lock")
	require.Contains(t, out.String(), "both may hold")
	h.speak()
	log.Warn(outages[0])
	require.Regexp(t, "(?s)"+outages[1]+".*"+outages[0], out.String())
	require.Equal(t, 4, strings.Count(out.String(), "\n"), "each warning has its own line")
}
