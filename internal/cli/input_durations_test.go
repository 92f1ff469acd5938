package cli

import (
	"math"
	"reflect"
	"testing"
	"time"

	"github.com/alecthomas/kong"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// A number without a unit is read as seconds, also with a fraction or an exponent. A duration with a unit is accepted too.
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

// kong decodes a flag's variable like the flag. test/durations has the durations of the library.
func TestEveryDurationFlagIsBounded(t *testing.T) {
	t.Parallel()
	parser, err := (&app{flags: &grammar{}}).parser()
	require.NoError(t, err)

	found := 0
	for _, command := range append(parser.Model.Leaves(false), parser.Model.Node) {
		for _, flag := range command.Flags {
			kind := flag.Target.Type()
			if kind.Kind() == reflect.Pointer {
				kind = kind.Elem()
			}
			if kind.Kind() != reflect.Int64 || kind.PkgPath() == "" { // every type of duration is a named int64
				continue
			}

			found++
			for given, want := range map[time.Duration]time.Duration{
				-math.MaxInt64: -clock.Horizon, -1: -1, 0: 0, 1: 1, clock.Longest + 1: clock.Longest + 1, math.MaxInt64: clock.Horizon,
			} {
				require.NoError(t, flag.Parse(kong.ScanFromTokens(kong.Token{Type: kong.FlagValueToken, Value: given.String()}), flag.Target))
				require.EqualValues(t, want, reflect.Indirect(flag.Target).Int(), "%s --%s=%v", command.Name, flag.Name, given)
			}
		}
	}

	require.Greater(t, found, 15)
}
