package testmain

import (
	"flag"
	"testing"

	"github.com/stretchr/testify/require"
)

// recorder is a test that notes how it would have ended.
type recorder struct {
	testing.TB
	ended string
}

func (r *recorder) Skip(...any)           { r.ended = "skipped" }
func (r *recorder) Fatal(...any)          { r.ended = "failed" }
func (r *recorder) Fatalf(string, ...any) { r.ended = "failed" }

func setFlag(t *testing.T, name, value string) {
	before := flag.Lookup(name).Value.String()
	require.NoError(t, flag.Set(name, value))
	t.Cleanup(func() { require.NoError(t, flag.Set(name, before)) })
}

func request(t *testing.T, size, short string) *recorder {
	t.Setenv(SizeVariable, size)
	setFlag(t, "test.short", short)
	return &recorder{TB: t}
}

func TestLongTestsRunOnRequest(t *testing.T) {
	for _, c := range []struct {
		size, short, run, ended string
		share                   int
	}{
		{"", "false", "", "skipped", 10},
		{"", "false", "TestX", "", 100},
		{"quick", "false", "TestX", "skipped", 10},
		{"long", "false", "", "", 100},
		{"release", "false", "", "", 100},
		{"soak", "false", "TestX", "", 500},
		{"long", "true", "TestX", "skipped", 10},
	} {
		setFlag(t, "test.run", c.run)
		r := request(t, c.size, c.short)
		Long(r)
		require.Equal(t, c.ended, r.ended, c)
		require.Equal(t, c.share, Share(r, 100), c)
	}
}

func TestAMistypedSizeFails(t *testing.T) {
	r := request(t, "lnog", "false")
	Short(r)
	require.Equal(t, "failed", r.ended)
}

func TestTheGateLeavesCasesToTheReleaseCheck(t *testing.T) {
	for size, want := range map[string]bool{"quick": false, "long": false, "release": true, "soak": true} {
		require.Equal(t, want, Release(request(t, size, "false")), size)
	}
}

func TestReleaseOnlyRunsInTheReleaseCheckOrByName(t *testing.T) {
	for _, c := range []struct{ size, short, run, ended string }{
		{"", "false", "", "skipped"},
		{"long", "false", "TestX", "skipped"},
		{"release", "false", "", ""},
		{"", "false", "TestX", ""},
		{"", "true", "TestX", "skipped"},
	} {
		setFlag(t, "test.run", c.run)
		r := request(t, c.size, c.short)
		ReleaseOnly(r)
		require.Equal(t, c.ended, r.ended, c)
	}
}
