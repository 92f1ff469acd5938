package seal

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/diag"
)

func TestAMismatchNamesOnlyWhatDiffers(t *testing.T) {
	sealed := Seal{Spec: Spec{Mode: Strict, N: 3, List: 1, MaxTTL: 1500 * time.Millisecond}}
	require.Equal(t, "the default mode, 3 nodes, list version 1 and max TTL 1.5s", sealed.String())
	for _, c := range []struct {
		change   func(*Spec)
		what, do string
	}{
		{func(s *Spec) { s.MaxTTL = time.Minute }, "it has max TTL 1.5s, but we have max TTL 1m0s", "give this client WithMaxTTL(1500*time.Millisecond). "},
		{func(s *Spec) { s.N = 1 }, "it has 3 nodes, but we have 1 node", "give this client all nodes"},
		{func(s *Spec) { s.N = 5 }, "it has 3 nodes, but we have 5 nodes", "give this client the same nodes"},
		{func(s *Spec) { s.List = 0 }, "it has list version 1, but we have list version 0", "the current list and WithListVersion(1)"},
		{func(s *Spec) { s.Mode = BestEffort }, "it has the default mode, but we have best effort", "give this client no WithBestEffort(). "},
		{func(s *Spec) { s.Mode = Cache }, "it has the default mode, but we have cache mode", "to cache mode, call Reseal"},
		{
			func(s *Spec) { s.Mode, s.MaxTTL = Cache, time.Second },
			"it has the default mode and max TTL 1.5s, but we have cache mode and max TTL 1s", "WithMaxTTL(1500*time.Millisecond). Then, to switch",
		},
	} {
		want := sealed.Spec
		c.change(&want)
		require.Equal(t, c.what, sealed.Contrast("", "we have", want))
		require.Contains(t, sealed.Advice(want, diag.Reader{}), c.do)
	}
}

func TestAnOutdatedClientIsNotToldToLeaveCacheMode(t *testing.T) {
	sealed := Seal{Spec: Spec{Mode: Strict, N: 3, List: 1, MaxTTL: time.Second}}
	want := Spec{Mode: Cache, N: 3, MaxTTL: time.Second}
	require.Regexp(t, `the current list and WithListVersion\(1\)$`, sealed.Advice(want, diag.Reader{}))
}

func TestEveryAdviceToResealWarnsOfAStrangersServer(t *testing.T) {
	want := Spec{Mode: Cache, N: 3, MaxTTL: time.Second}
	for _, found := range []Spec{
		{Mode: Void},
		{Mode: Cache, N: 1, MaxTTL: time.Second},
		{Mode: Cache, N: 3, MaxTTL: time.Minute},
		{Mode: Strict, N: 3, MaxTTL: time.Second},
		{Mode: Strict, N: 3, MaxTTL: time.Minute},
	} {
		require.Regexp(t, "Reseal.*may be somebody else's", Seal{Spec: found}.Advice(want, diag.Reader{}))
	}
}
