package wire

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	release  = "redis.call('DEL',KEYS[1])"
	eval     = "EVAL " + release + " 1 job t"
	load     = "SCRIPT LOAD " + release
	noScript = "-NOSCRIPT~No~matching~script"
)

var evalSHA = "EVALSHA " + hashOf(release) + " 1 job t"

func TestNoScript_IsDroppedIfItsRetryFollows(t *testing.T) {
	for name, turns := range map[string][]string{
		"EVAL":             {evalSHA, noScript, eval, ":1"},
		"SCRIPT LOAD":      {evalSHA, noScript, load, "+x", evalSHA, ":1"},
		"both":             {evalSHA, noScript, load, "+x", eval, ":1"},
		"two callers":      {evalSHA, noScript, evalSHA, noScript, eval, ":1"},
		"upper-case hash":  {"EVALSHA " + strings.ToUpper(hashOf(release)) + " 1 job t", noScript, eval, ":1"},
		"read-only script": {"EVALSHA_RO " + hashOf(release) + " 1 job t", noScript, "EVAL_RO " + release + " 1 job t", ":1"},
	} {
		for _, keysOnly := range []bool{false, true} {
			b := newBench(Options{KeysOnly: keysOnly})

			b.play(turns...)

			lines, isPartial := b.Excerpt(Window{Lock: "job", End: time.Hour})
			require.Len(t, lines, 1, name)
			require.False(t, lines[0].reply.lacksScript, name)
			require.False(t, isPartial, name)
		}
	}
}

func TestNoScript_StaysWithoutItsRetry(t *testing.T) {
	for name, turns := range map[string][]string{
		"nothing follows":       {evalSHA, noScript},
		"another script":        {evalSHA, noScript, "EVAL other 1 job t", ":1"},
		"another key":           {evalSHA, noScript, "EVAL " + release + " 1 row t", ":1"},
		"EVAL came before":      {eval, ":1", evalSHA, noScript},
		"only loaded":           {evalSHA, noScript, load, "+x"},
		"another client loaded": {load, "+x", evalSHA, noScript, evalSHA, ":1"},
	} {
		b := newBench(Options{})

		b.play(turns...)

		require.Contains(t, b.story(), "NOSCRIPT", name)
	}
}

func TestNoScript_StaysOnlyAtTheServerWithoutARetry(t *testing.T) {
	b := newBench(Options{})

	for server := range 3 {
		b.conn = b.Open("a", server)
		b.play(evalSHA, noScript)
	}
	for server := range 2 {
		b.conn = b.Open("a", server)
		b.play(eval, ":1")
	}

	lines := b.lines()
	require.Len(t, lines, 2)
	require.Equal(t, []int{2}, lines[0].Servers)
	require.Equal(t, []int{0, 1}, lines[1].Servers)
}

func TestNoScript_StaysIfItWasHeldBack(t *testing.T) {
	b := newBench(Options{})

	b.crawl(evalSHA, "-NOSCRIPT", true)
	b.play(eval, ":1")

	require.Contains(t, b.story(), "NOSCRIPT")
}
