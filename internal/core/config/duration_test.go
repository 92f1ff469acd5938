package config_test

import (
	"fmt"
	"math"
	"math/big"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/config"
)

const (
	day  = 24 * time.Hour
	week = 7 * day
)

func TestDuration(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0": 0, "0d": 0, "300ms": 300 * time.Millisecond, "1m30s": 90 * time.Second,
		"1d": day, "1w": week, "1d12h": 36 * time.Hour, "1.5d": 36 * time.Hour, ".5w": 84 * time.Hour, "0.1d": 144 * time.Minute,
		"+1d": day, "-1d12h": -36 * time.Hour, "1d1us1µs1μs1ns": day + 3001,
		"106751d23h47m16.854775807s": math.MaxInt64,
	} {
		got, err := config.Duration(text)
		require.NoError(t, err, text)
		require.Equal(t, want, got, text)
	}
}

func TestARefusedDurationSaysWhatToWrite(t *testing.T) {
	for rule, texts := range map[string][]string{
		"write a number and its unit": {"", "5", "d", "1d12", "1d-1h", "--1d", "1,5d", "1.2.3d"},
		"(ms, s, m, h, d or w)":       {"30min", "1hr", "5sec", "7msec", "2days", "1week", "1y", "1M", "1month", "1D", "1d5x"},
		"without spaces":              {"1 hour", "1h 30m", "1 2d", "1d\n"},
		"at most 106751d":             {"106752d", "15251w", "15250.9w", "106751d23h47m16.854775808s", "-106752d", "213504d", "9999999h", "99999999999999999999d"},
	} {
		for _, text := range texts {
			_, err := config.Duration(text)
			require.ErrorContains(t, err, fmt.Sprintf("%q is not a duration", text))
			require.ErrorContains(t, err, rule, text)
		}
	}
}

// An accepted text means what it means to Go, and never wraps around to the other sign. Of Go's durations only the most
// negative one may be refused.
func FuzzDuration(f *testing.F) {
	for _, text := range []string{"1m30s", "-1.5d", "1w 2days", "106752d", "-9223372036854775808ns", "5", "1y", ".d"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, err := config.Duration(text)
		if want, notGo := time.ParseDuration(text); notGo == nil && want != math.MinInt64 {
			require.NoError(t, err)
			require.Equal(t, want, got)
		} else if got != 0 {
			require.Equal(t, strings.HasPrefix(text, "-"), got < 0)
		}
	})
}

// A duration is the exact sum of its terms, or is refused because that does not fit.
func FuzzDurationIsItsSum(f *testing.F) {
	f.Add(uint16(1), uint32(2), uint32(3))
	f.Add(uint16(15250), uint32(1), uint32(85636))
	f.Add(uint16(15250), uint32(1), uint32(85637))
	f.Add(uint16(0), uint32(math.MaxUint32), uint32(0))
	f.Fuzz(func(t *testing.T, weeks uint16, days, seconds uint32) {
		want := big.NewInt((int64(weeks)*7+int64(days))*86400 + int64(seconds))
		want.Mul(want, big.NewInt(int64(time.Second)))
		got, err := config.Duration(fmt.Sprintf("%dw%dd%ds", weeks, days, seconds))
		require.Equal(t, want.IsInt64(), err == nil, err)
		if err == nil {
			require.Equal(t, want.Int64(), int64(got))
		}
	})
}
