//go:build unix

package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/chaos/report"
	"github.com/redlock-go/redlock/internal/chaos/wire"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestAStoryShowsWhatBecameOfEachRequest(t *testing.T) {
	const s = time.Second
	nodes := []string{"n1", "n2"}
	story := newStory("title", chaos.Violation{
		Nodes: nodes, Story: []chaos.Step{{When: "2 to 4 s", Text: "b holds", Client: "b", From: 2 * s, To: 4 * s}},
		Requests: []chaos.Request{
			{At: s, Client: "a", Nodes: nodes, Command: "GET job", Reply: "<i>", Fate: wire.Answered, ReceivedMillis: 2500},
			{At: 3 * s, Client: "a", Nodes: nodes[:1], Command: "DEL job", Reply: "1", Fate: wire.NotReceived, SentMillis: 2600},
			{At: 4 * s, Client: "b", Nodes: nodes[1:], Command: "DEL job", Fate: wire.NotArrived},
		},
	}, "")
	require.Equal(t, `title
  1.00 s      a GET job → <i> (late reply: delivered at 2.50 s; all servers)
  2 to 4 s  b holds
  3.00 s      a DEL job → 1
                (held back: sent at 2.60 s; the reply did not reach the client;
                server 1)
  4.00 s      b DEL job (did not reach the server; server 2)
  servers: 1=n1, 2=n2`, strings.Join(storyLines(&story, 80), "\n"))

	var page strings.Builder
	require.NoError(t, report.Write(&page, report.Run{Stories: []report.Story{story.Story}, Traffic: []report.Traffic{story.Traffic}}))
	for part, count := range map[string]int{
		"<i>": 0, "&lt;i&gt;": 1, `class="late reply"`: 2, `class="lost reply"`: 1, `class="held" x1="87.5%"`: 3,
		`class="late"><line x1="12.5%" x2="37.5%"`: 1, `class="lost"><line x1="87.5%" x2="68.5%"`: 1,
	} {
		require.Equal(t, count, strings.Count(page.String(), part), part)
	}
}

func TestStory_MarksTheFirstRequestAfterAPause(t *testing.T) {
	nodes := []string{"n1"}
	story := newStory("title", chaos.Violation{Nodes: nodes, Requests: []chaos.Request{
		{At: time.Second, Client: "a", Nodes: nodes, Command: "GET job", Reply: "x", Fate: wire.Answered, IsFirstAfterPause: true},
		{At: 2 * time.Second, Client: "a", Nodes: nodes, Command: "DEL job", Reply: "1", Fate: wire.Answered},
	}}, "")

	var page strings.Builder
	require.NoError(t, report.Write(&page, report.Run{Stories: []report.Story{story.Story}, Traffic: []report.Traffic{story.Traffic}}))

	require.Equal(t, []string{"title", "  1.00 s    a GET job → x (first request after the pause)", "  2.00 s    a DEL job → 1"}, storyLines(&story, 80))
	require.Equal(t, 1, strings.Count(page.String(), `<li class="request woke"`))
	require.NotContains(t, page.String(), `<g class="late`, "the test has held nothing back")
}

func TestChaosShowsValuesOnlyOnItsOwnServers(t *testing.T) {
	testmain.Long(t)
	const script = `redis-cli -u redis://$REDLOCK_NODES set ${REDLOCK_PREFIX}job value$((6*7)); while ` + step + `; do sleep 0.02; done`
	require.Regexp(t, `client2 SET \S*job value42 → OK`, underChaos(t, script, "--scenario", "long-work").out)

	server, err := redisproc.Start(t.Context(), redisproc.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { _ = server.Close() })
	dir := t.TempDir()
	r := run(t, []string{"TMPDIR=" + dir}, "chaos", "--nodes", server.Addr(), "--ttl", "1s", "--max-ttl", "1s", "--scenario", "long-work",
		"--keep", dir, "--html", filepath.Join(dir, "report.html"), "--", "sh", "-c", script)
	require.Regexp(t, `client2 SET \S*job\s`, r.out, r.err)
	for _, name := range []string{"result.json", "report.html"} {
		text, err := os.ReadFile(filepath.Join(dir, name))
		require.NoError(t, err)
		require.Contains(t, string(text), "SET chaos-")
		require.NotContains(t, string(text), "value42")
	}
}
