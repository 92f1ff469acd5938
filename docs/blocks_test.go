package docs

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// shellBlock is what a page tells its reader to type, under a heading.
type shellBlock struct{ heading, lines string }

// shellBlocks finds them all. Of a transcript it takes the lines behind a prompt.
func shellBlocks(text string) (all []shellBlock) {
	heading := ""
	for _, m := range regexp.MustCompile("(?ms)^#+ ([^\n]*)|^[ \t]*```(\\w*)[^\n]*\n(.*?)```").FindAllStringSubmatch(text, -1) {
		switch {
		case m[1] != "":
			heading = m[1]
		case slices.Contains([]string{"sh", "bash", "zsh", "shell"}, m[2]):
			all = append(all, shellBlock{heading, m[3]})
		case m[2] == "console":
			all = append(all, shellBlock{heading, regexp.MustCompile(`(?m)^(?:\$ (.*\n)|.*\n)`).ReplaceAllString(m[3], "$1")})
		}
	}
	return all
}

// blockUnder returns the first shell block under a heading of a page in docs.
func blockUnder(t *testing.T, name, heading string) string {
	t.Helper()
	all := shellBlocks(page(t, "docs/"+name+".md"))
	i := slices.IndexFunc(all, func(b shellBlock) bool { return b.heading == heading })
	require.NotEqual(t, -1, i, "%s.md has no commands under %q", name, heading)
	return all[i].lines
}

// toolBlock needs a tool beside the command: Go, Python, make, systemctl or Docker.
type toolBlock struct {
	page, heading string
	run           func(t *testing.T, lines string)
}

var toolBlocks = []toolBlock{
	{"deploying", "Trying it with Compose", runCompose},
	{"deploying", "Setting up a Sentinel group", runSentinel},
	{"integrations", "Integrations and other languages", importing("plugs/gocronlock", "github.com/redlock-go/redlock/plugs/gocronlock")},
	{"redsync", "Change only the imports", importing(".", "github.com/go-redsync/redsync/v4", "github.com/go-redsync/redsync/v4/redis/goredis/v9")},
	{"command-line", "systemd", runService},
	{"chaos-testing", "Judging your own log", runJudge},
}

// slowToolBlocks compile for long, or play scenarios of redlock chaos.
var slowToolBlocks = []toolBlock{
	{"command-line", "Installing", runRelease},
	{"command-line", "Containers and Kubernetes", runContainer},
	{"performance", "Capacity", runCapacity},
	{"chaos-testing", "The limits of a plain lock", runChaosLimits},
	{"chaos-testing", "Shell", runShellUnderChaos},
}

func TestToolBlocks(t *testing.T) {
	testmain.Long(t)
	runToolBlocks(t, toolBlocks)
}

func TestSlowToolBlocks(t *testing.T) {
	testmain.Long(t)
	runToolBlocks(t, slowToolBlocks)
}

// runToolBlocks runs one after the other: most of them compile the same packages, and the rest has deadlines.
func runToolBlocks(t *testing.T, blocks []toolBlock) {
	for _, c := range blocks {
		t.Run(c.page+" "+c.heading, func(t *testing.T) {
			c.run(t, "set -e\n"+blockUnder(t, c.page, c.heading))
		})
	}
}

// notRun returns the blocks that are left when the first one under each of the headings is run.
func notRun(text string, headings []string) []shellBlock {
	seen := make(map[string]bool)
	return slices.DeleteFunc(shellBlocks(text), func(b shellBlock) bool {
		first := !seen[b.heading]
		seen[b.heading] = true
		return first && slices.Contains(headings, b.heading)
	})
}

// A page that gets a shell block needs a test that runs it. TestReadme and TestGettingStarted run
// all blocks of their pages, new ones too.
func TestStyleShellBlocksAreRun(t *testing.T) {
	run := map[string][]string{"command-line": {bareDebian, pipelineSteps}, "chaos-testing": {firstChaosRun}}
	for _, c := range recipes {
		run[c.page] = append(run[c.page], c.heading)
	}
	for _, c := range slices.Concat(toolBlocks, slowToolBlocks) {
		run[c.page] = append(run[c.page], c.heading)
	}
	pages, err := filepath.Glob("docs/*.md")
	require.NoError(t, err)
	require.NotEmpty(t, pages)
	for _, path := range pages {
		if name := strings.TrimSuffix(filepath.Base(path), ".md"); name != "getting-started" {
			for _, b := range notRun(page(t, path), run[name]) {
				t.Errorf("%s, under %q: no test runs this block; add it to recipes or toolBlocks, under a heading of its own\n%s", path, b.heading, b.lines)
			}
		}
	}
}

func TestStyleShellBlocksRejectBadInput(t *testing.T) {
	const text = "# A\n```sh\n# no heading\n```\n```go\ncode\n```\n```sh\nsecond\n```\n" +
		"## B\n  ```bash\nindented\n```\n```console\n$ typed\nprinted\n```\n"
	require.Equal(t, []shellBlock{{"A", "second\n"}, {"B", "indented\n"}, {"B", "typed\n"}}, notRun(text, []string{"A"}))
}
