package docs

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/core/config"
)

// sources is all Go text of some folders.
func sources(t *testing.T, folders ...string) string {
	t.Helper()
	var all bytes.Buffer
	for _, folder := range folders {
		files, err := filepath.Glob(filepath.Join(folder, "*.go"))
		require.NoError(t, err)
		for _, f := range files {
			if !strings.HasSuffix(f, "_test.go") {
				text, err := os.ReadFile(f)
				require.NoError(t, err)
				all.Write(text)
			}
		}
	}
	return all.String()
}

// operatorsPages is the text of all pages for those who run the servers and the command.
func operatorsPages(t *testing.T) string {
	t.Helper()
	var all strings.Builder
	for _, name := range []string{"service", "topologies", "deploying", "command-line", "scheduled-jobs", "quarantine", "operations", "troubleshooting", "design/supervision", "design/run-records", "design/node-changes", "performance", "how-it-works", "design/formats", "design/failovers", "design/planned-failovers", "design/protocol", "reference", "getting-started"} {
		all.WriteString(page(t, "docs/"+name+".md"))
	}
	return all.String()
}

// TestOperationsCommands holds every command of the operators' pages to the help
// of the command line.
func TestOperationsCommands(t *testing.T) {
	command := regexp.MustCompile("redlock((?: --[a-z-]+(?: [^-\\s`]\\S*)?)*) ([a-z]+)([^`\n|#;]*)")
	flag := regexp.MustCompile(`--[a-z-]+`)
	help := func(args ...string) string {
		var out bytes.Buffer
		require.Zero(t, cli.Run(t.Context(), append(args, "--help"), nil, nil, &out, &out))
		return out.String()
	}
	top := help()

	cited := 0
	for _, part := range regexp.MustCompile("(?s)```sh.*?```|`[^`\n]+`").FindAllString(operatorsPages(t), -1) {
		for _, m := range command.FindAllStringSubmatch(part, -1) {
			if !strings.Contains(top, "\n  "+m[2]) {
				if strings.HasPrefix(strings.Trim(part, "`"), "redlock "+m[2]) {
					t.Errorf("no such command: %s", m[0])
				}
				continue
			}

			cited++
			own, _, _ := strings.Cut(m[3], " -- ") // later flags belong to the program that is run
			for _, f := range flag.FindAllString(m[1]+own, -1) {
				require.Contains(t, help(m[2]), f, "in %q", m[0])
			}
		}
	}

	// Patterns that no longer match the pages would check nothing.
	require.Greater(t, cited, 40)
}

// TestOperationsNames holds the options, hooks, errors and log lines that they
// cite to the source, and their bench flags to the bench.
func TestOperationsNames(t *testing.T) {
	text, root := operatorsPages(t), sources(t, ".", "internal/core/nodeset", "internal/core/node")
	lines := strings.Split(root, "\n")

	for _, m := range regexp.MustCompile("`(redlock: [^`]+)`").FindAllStringSubmatch(text, -1) {
		require.Contains(t, root, `"`+m[1]+`"`, "a log line")
	}

	names := regexp.MustCompile("`((?:With|Err|Node|Lost|Acquire|Renewed|Released|Shard|Do|Lease)[A-Za-z.]*)[`(]").FindAllStringSubmatch(text, -1)
	require.Greater(t, len(names), 15)
	for _, m := range names {
		_, member, ok := strings.Cut(m[1], ".")
		if !ok {
			member = m[1]
		}
		declared := regexp.MustCompile(`^(func (\([^)]*\) )?|\s+|type |var )` + member + `\b`)
		require.True(t, slices.ContainsFunc(lines, func(line string) bool {
			return strings.Contains(line, member) && declared.MatchString(line)
		}), m[1])
	}

	for _, m := range regexp.MustCompile(`go run \. -([a-z]+)`).FindAllStringSubmatch(text, -1) {
		require.Contains(t, sources(t, "bench"), `"`+m[1]+`"`, "a flag of the bench")
	}
}

// Every address that deploying.md or topologies.md recommends is one that the lock takes.
func TestRecommendedAddresses_Parse(t *testing.T) {
	spans := regexp.MustCompile("`([a-z+]+://[^`…]+)`").FindAllStringSubmatch(page(t, "docs/deploying.md")+page(t, "docs/topologies.md"), -1)
	require.Greater(t, len(spans), 5)
	for _, m := range spans {
		if strings.HasSuffix(m[1], "://") {
			continue // a scheme alone
		}
		_, err := redlock.ParseNodes(config.Split(strings.Replace(m[1], ":PORT", ":6379", 1))...)
		require.NoError(t, err, m[1])
	}
}

// The page on scheduled jobs has the jobs of the file for cron, which a test of package deploy runs.
func TestCrontabOfTheManual_MatchesTheDeployedFile(t *testing.T) {
	jobs := regexp.MustCompile(`redlock run .*`).FindAllString(page(t, "deploy/cron/redlock.cron"), -1)
	require.NotEmpty(t, jobs)
	_, crontab, _ := strings.Cut(page(t, "docs/scheduled-jobs.md"), "```crontab\n")
	crontab, _, _ = strings.Cut(crontab, "```")
	require.Equal(t, jobs, regexp.MustCompile(`redlock run .*`).FindAllString(crontab, -1))
}
