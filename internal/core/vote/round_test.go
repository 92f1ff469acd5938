package vote

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRoundRetryAfter(t *testing.T) {
	s := time.Second
	r := Tally{Need: 3, Granted: 1}
	require.Equal(t, 3*s, r.RetryAfter([]time.Duration{5 * s, 3 * s, s, 4 * s}), "two more are needed, the second is free after 3 s")
	require.Zero(t, r.RetryAfter([]time.Duration{s}), "one is known, two are needed")
	r.Granted = 3
	require.Zero(t, r.RetryAfter([]time.Duration{s}), "none is needed")
}

func TestVerdictNames(t *testing.T) {
	for v, want := range map[Verdict]string{Undecided: "undecided", Won: "granted", Refused: "held", NoQuorum: "no quorum", BadConfig: "configuration"} {
		require.Equal(t, want, v.String())
	}
}
