package cli

import (
	"testing"
	"time"

	"github.com/alecthomas/kong"
	"github.com/stretchr/testify/require"
)

func TestSecondsAsFlockReadsThem(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]time.Duration{
		"5": 5 * time.Second, ".5": time.Second / 2, "1e3": 1000 * time.Second, "5e-3": 5 * time.Millisecond, "1m": time.Minute,
	} {
		var got seconds
		require.NoError(t, got.Decode(&kong.DecodeContext{Scan: kong.Scan(text)}), text)
		require.Equal(t, want, time.Duration(got), text)
	}
}

func TestAWrongDurationIsNamedAsItWasTyped(t *testing.T) {
	t.Parallel()
	for want, flag := range map[string][]string{
		`"-1" is negative`: {"-w", "-1"}, `"-.5h" is negative`: {"--max-hold", "-.5h"},
		`"inf" is not a duration`: {"-w", "inf"}, `expected duration value but got "-n"`: {"--wait", "-n"},
	} {
		r := call(t, nil, "run", flag[0], flag[1], "job")
		require.Equal(t, exitUsage, r.code, flag)
		require.Contains(t, r.err, want)
	}
}
