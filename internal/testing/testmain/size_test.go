package testmain

import (
	"flag"
	"testing"

	"github.com/stretchr/testify/require"
)

// recorder is a test that notes how it would have ended.
type recorder struct {
	testing.TB
	ended, attr string
}

func (r *recorder) Skip(...any)           { r.ended = "skipped" }
func (r *recorder) Fatal(...any)          { r.ended = "failed" }
func (r *recorder) Fatalf(string, ...any) { r.ended = "failed" }
func (r *recorder) Attr(key, _ string)    { r.attr = key }

func request(t *testing.T, size, short string) *recorder {
	t.Setenv(SizeVariable, size)
	before := flag.Lookup("test.short").Value.String()
	require.NoError(t, flag.Set("test.short", short))
	t.Cleanup(func() { require.NoError(t, flag.Set("test.short", before)) })
	return &recorder{TB: t}
}

func TestLongTestsRunOnRequest(t *testing.T) {
	for _, c := range []struct {
		size, short, ended string
		share, soak        int
	}{
		{"", "false", "skipped", 10, 1},
		{"long", "false", "", 100, 1},
		{"soak", "false", "", 500, 2},
		{"long", "true", "skipped", 10, 1},
	} {
		r := request(t, c.size, c.short)
		Long(r)
		require.Equal(t, c.ended, r.ended, c)
		require.Equal(t, c.share, Share(r, 100), c)
		require.Equal(t, c.soak, Soak(r, 1, 2), c)
	}
}

func TestAMistypedSizeFails(t *testing.T) {
	r := request(t, "lnog", "false")
	Short(r)
	require.Equal(t, "failed", r.ended)
}

func TestPlainKeepsTheQuickPartUnderTheRaceDetector(t *testing.T) {
	t.Cleanup(deferred.Clear)
	r := request(t, "long", "false")
	Plain(r)
	require.Empty(t, r.ended)
	require.Equal(t, Race(), r.attr == Plainly)
	t.Run("in a subtest too", func(t *testing.T) { require.Equal(t, Race(), Short(t)) })
}
