package docs

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// These tests check that the design pages cite only tests, mutants and commands that exist, and omit no promise
// or hazard. They are named like the other style tests, so that they run with every change.

// proofPages are the pages that cite tests, mutants and commands.
var proofPages = []string{"docs/design/safety.md", "docs/design/proof.md", "docs/design/models.md", "docs/design/guards.md", "docs/design/decisions.md",
	"docs/design/run-records.md", "docs/design/formats.md", "docs/design/failovers.md", "docs/performance.md", "docs/quarantine.md",
	"docs/design/addresses.md", "docs/design/chaos.md", "bench/README.md", "chaos_test/README.md", "README.md", "CONTRIBUTING.md", "SECURITY.md"}

func page(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(text)
}

// linesOf calls do for each line that contains word, in all files of the repository with one of the endings.
// Callers match their patterns against those lines only, because matching whole files takes seconds.
func linesOf(t *testing.T, word string, do func(path, line string), endings ...string) {
	t.Helper()
	require.NoError(t, filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains([]string{".git", "bin", "testdata"}, d.Name()):
			return filepath.SkipDir
		case d.IsDir() || !slices.Contains(endings, filepath.Ext(path)):
			return nil
		}

		text, err := os.ReadFile(path)
		for line := range strings.Lines(string(text)) {
			if strings.Contains(line, word) {
				do(filepath.ToSlash(path), line)
			}
		}
		return err
	}))
}

// testsByFolder returns the names of all tests, examples and scenarios of the repository.
func testsByFolder(t *testing.T) map[string][]string {
	t.Helper()
	declared := regexp.MustCompile(`^func ((?:Test|Fuzz|Benchmark|Example|scenario)[A-Z]\w*)\(`)
	all := make(map[string][]string)
	linesOf(t, "func ", func(path, line string) {
		if m := declared.FindStringSubmatch(line); m != nil && strings.HasSuffix(path, "_test.go") {
			all[filepath.Dir(path)] = append(all[filepath.Dir(path)], m[1])
		}
	}, ".go")
	return all
}

// TestStyleProofNames: every test and scenario that a page names is there.
func TestStyleProofNames(t *testing.T) {
	all := slices.Concat(slices.Collect(maps.Values(testsByFolder(t)))...)
	named := regexp.MustCompile(`\b(?:Test|scenario)[A-Z]\w*…?`)
	pattern := regexp.MustCompile("-run (?:\"[^\"]+\"|[^ `\n]+)") // TestStyleProofCommands checks these
	for _, path := range proofPages {
		for _, name := range named.FindAllString(pattern.ReplaceAllString(page(t, path), ""), -1) {
			stem, cut := strings.CutSuffix(name, "…")
			if !slices.ContainsFunc(all, func(f string) bool { return f == stem || cut && strings.HasPrefix(f, stem) }) {
				t.Errorf("%s names %s, which is no test: name the one that is meant", path, name)
			}
		}
	}
}

// TestStyleProofCommands: every go test command on a page runs at least one test
// or benchmark, and every make target is one.
func TestStyleProofCommands(t *testing.T) {
	command := regexp.MustCompile("go (?:-C (\\S+) )?test ([^`\n|]*?)-run (?:\"([^\"]+)\"|(\\S+?))([ `\n]|$)([^`\n|]*)")
	tests := testsByFolder(t)
	makefile := page(t, "Makefile")

	for _, path := range proofPages {
		text := page(t, path)
		for _, m := range command.FindAllStringSubmatch(text, -1) {
			folders := []string{filepath.Join(".", m[1])}
			args := m[2] + " " + m[6] // the package may stand before -run or after it
			if strings.Contains(args, "./...") {
				folders = slices.Collect(maps.Keys(tests))
			} else if f := regexp.MustCompile(`\./(\S+)`).FindStringSubmatch(args); f != nil {
				folders = []string{filepath.Join(".", m[1], f[1])}
			} else if m[1] == "" && path == "chaos_test/README.md" && strings.Contains(m[0], "Attack") {
				folders = []string{"chaos_test"} // where that page says its commands run
			}

			first, second, _ := strings.Cut(m[3]+m[4], "/")
			if bench := regexp.MustCompile(`-bench (\S+)`).FindStringSubmatch(m[6]); bench != nil {
				first = "^Benchmark" + bench[1]
			}
			pattern := regexp.MustCompile(first)
			require.True(t, slices.ContainsFunc(folders, func(f string) bool { return slices.ContainsFunc(tests[f], pattern.MatchString) }),
				"%s: %q runs no test in %v", path, m[0], folders)

			if second != "" && first == "TestMutants" {
				cases := strings.ReplaceAll(page(t, "test/guards/mutants_test.go"), " ", "_")
				require.True(t, regexp.MustCompile(second).MatchString(cases), "%s: %q is no mutant", path, second)
			}
		}

		for _, m := range regexp.MustCompile("(?m)(?:`|^    )make ([a-z-]+)").FindAllStringSubmatch(text, -1) {
			require.Contains(t, makefile, "\n"+m[1]+":", "%s: make %s", path, m[1])
		}
	}
}

// table returns the cells of the table rows in text whose first cell matches the pattern first.
func table(text, first string) (rows [][]string) {
	for line := range strings.Lines(text) {
		cells := strings.Split(strings.Trim(strings.TrimSpace(line), "|"), "|")
		for i := range cells {
			cells[i] = strings.TrimSpace(cells[i])
		}
		if strings.HasPrefix(line, "|") && regexp.MustCompile(first).MatchString(cells[0]) {
			rows = append(rows, cells)
		}
	}
	return rows
}

// TestStyleProofPromises: P1 to P11 are on the safety page and on that of the guards, and
// have tests of their names.
func TestStyleProofPromises(t *testing.T) {
	const promises = 11
	tests := testsByFolder(t)["test/lock"]
	for _, path := range []string{"docs/design/safety.md", "docs/design/guards.md"} {
		rows := table(page(t, path), `^P\d+$`)
		for i, cells := range rows {
			require.Equal(t, "P"+strconv.Itoa(i+1), cells[0], path)
			require.NotContains(t, cells, "", "%s: a cell of %s is empty", path, cells[0])
		}
		require.Len(t, rows, promises, path)
	}
	for i := range promises {
		name := fmt.Sprintf("TestP%02d_", i+1)
		require.True(t, slices.ContainsFunc(tests, func(f string) bool { return strings.HasPrefix(f, name) }), name)
		require.Contains(t, page(t, "docs/design/guards.md"), "`"+name+"…`")
	}
}

// TestStyleProofHazards: every hazard number in the code or on a page
// is explained in docs/design/guards.md.
func TestStyleProofHazards(t *testing.T) {
	known := make(map[string]bool)
	for _, cells := range table(page(t, "docs/design/guards.md"), `^H\d+$`) {
		require.False(t, known[cells[0]], "%s twice", cells[0])
		require.NotContains(t, cells, "", cells[0])
		known[cells[0]] = true
	}
	require.Greater(t, len(known), 20)
	number := regexp.MustCompile(`\bH[1-9]\d?\b`)
	linesOf(t, "H", func(path, line string) {
		for _, h := range number.FindAllString(line, -1) {
			if !known[h] {
				t.Errorf("%s cites hazard %s, which docs/design/guards.md does not explain", path, h)
			}
		}
	}, ".go", ".md", ".lua")
}
