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
	t.Setenv(sizeVariable, size)
	setFlag(t, "test.short", short)
	return &recorder{TB: t}
}

func TestLongTestsRunOnlyOnRequest(t *testing.T) {
	for _, c := range []struct {
		size, short, run, ended string
		share                   int
		cases                   []string
	}{
		{"", "false", "", "skipped", 10, []string{"a"}},
		{"", "false", "TestX", "skipped", 10, []string{"a"}},
		{"quick", "false", "TestX", "skipped", 10, []string{"a"}},
		{"long", "false", "", "", 100, []string{"a", "b"}},
		{"long", "false", "TestX", "", 100, []string{"a", "b"}},
		{"long", "true", "TestX", "skipped", 10, []string{"a"}},
	} {
		setFlag(t, "test.run", c.run)
		r := request(t, c.size, c.short)
		Long(r)
		require.Equal(t, c.ended, r.ended, c)
		require.Equal(t, c.share, Share(r, 100), c)
		require.Equal(t, c.cases, FirstOrAll(r, "a", "b"), c)
	}
}

func TestAnUnknownSizeFails(t *testing.T) {
	r := request(t, "release", "false")
	Short(r)
	require.Equal(t, "failed", r.ended)
}
