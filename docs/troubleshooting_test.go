package docs

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/config"
)

const troubleshooting = "docs/troubleshooting.md"

// parseProduct parses the root package and all packages below the given directories, without their tests.
func parseProduct(t *testing.T, dirs ...string) (files []*ast.File) {
	t.Helper()
	paths, err := filepath.Glob("*.go")
	require.NoError(t, err)
	for _, dir := range dirs {
		require.NoError(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
			paths = append(paths, path)
			return err
		}))
	}
	for _, path := range paths {
		if strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") {
			file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
			require.NoError(t, err)
			files = append(files, file)
		}
	}
	return files
}

// stringLiterals returns the values of the string literals in a node. Comments do not count.
func stringLiterals(node ast.Node) (all []string) {
	for n := range ast.Preorder(node) {
		if lit, ok := n.(*ast.BasicLit); ok && lit.Kind == token.STRING {
			text, _ := strconv.Unquote(lit.Value) // the parser has checked it
			all = append(all, text)
		}
	}
	return all
}

// rowKeys returns the code spans in the first column of a page's tables: the texts that a reader searches for.
func rowKeys(text string) (keys []string) {
	span := regexp.MustCompile("`([^`]+)`")
	for _, cells := range table(text, "`") {
		for _, m := range span.FindAllStringSubmatch(cells[0], -1) {
			keys = append(keys, m[1])
		}
	}
	return keys
}

// troubleshootingKeys returns the rowKeys of one section of the page.
func troubleshootingKeys(t *testing.T, heading string) []string {
	t.Helper()
	_, rest, ok := strings.Cut(page(t, troubleshooting), "\n## "+heading+"\n")
	require.True(t, ok, "%s has no section %q", troubleshooting, heading)
	section, _, _ := strings.Cut(rest, "\n## ")
	return rowKeys(section)
}

// logMessages returns the messages that a file logs as warnings or errors. A message may reach the call through a
// local variable, so every literal with the prefix "redlock: " in a function that logs is taken for one.
func logMessages(file *ast.File) (messages []string) {
	logs := func(n ast.Node) bool {
		call, ok := n.(*ast.CallExpr)
		if !ok || len(call.Args) == 0 { // err.Error() has no arguments
			return false
		}
		method, ok := call.Fun.(*ast.SelectorExpr)
		return ok && slices.Contains([]string{"Warn", "WarnContext", "Error", "ErrorContext"}, method.Sel.Name)
	}

	for _, decl := range file.Decls {
		if !slices.ContainsFunc(slices.Collect(ast.Preorder(decl)), logs) {
			continue
		}
		for _, text := range stringLiterals(decl) {
			if message, ok := strings.CutPrefix(text, "redlock: "); ok && message != "" {
				messages = append(messages, message)
			}
		}
	}
	return messages
}

// Every message fragment that the page quotes occurs in a string of the library, the command or an integration.
func TestTroubleshootingQuotesTheProduct(t *testing.T) {
	var texts []string
	for _, file := range parseProduct(t, "internal/core", "internal/cli", "plugs", "redsync") {
		texts = append(texts, stringLiterals(file)...)
	}
	name := regexp.MustCompile(`^(Err|Redlock)[A-Z]\w+$`) // the tests below check these
	keys := slices.DeleteFunc(rowKeys(page(t, troubleshooting)), name.MatchString)
	require.Greater(t, len(keys), 40)
	for _, key := range keys {
		if !slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(text, key) }) {
			t.Errorf("%s quotes %q, which no message contains", troubleshooting, key)
		}
	}
}

func TestTroubleshootingHasEachError(t *testing.T) {
	var exported []string
	for _, file := range parseProduct(t) {
		for n := range ast.Preorder(file) {
			if spec, ok := n.(*ast.ValueSpec); ok && strings.HasPrefix(spec.Names[0].Name, "Err") {
				exported = append(exported, spec.Names[0].Name)
			}
		}
	}
	require.Contains(t, exported, "ErrHeld")
	listed := slices.DeleteFunc(troubleshootingKeys(t, "Errors"), func(key string) bool { return !strings.HasPrefix(key, "Err") })
	require.ElementsMatch(t, exported, listed)
}

func TestTroubleshootingHasEachLogMessage(t *testing.T) {
	messages := []string{config.TestModeWarning} // it is logged from another package
	for _, file := range parseProduct(t, "internal/core", "election", "fence", "plugs") {
		messages = append(messages, logMessages(file)...)
	}
	require.Greater(t, len(messages), 15)
	keys := troubleshootingKeys(t, "Log messages")
	for _, message := range messages {
		if !slices.ContainsFunc(keys, func(key string) bool { return strings.Contains(message, key) }) {
			t.Errorf("%s has no row under \"Log messages\" that quotes a part of %q", troubleshooting, message)
		}
	}
}

func TestTroubleshootingHasEachAlertAndLoss(t *testing.T) {
	var alerts, reasons []string
	for _, m := range regexp.MustCompile(`alert: (\w+)`).FindAllStringSubmatch(page(t, "deploy/prometheus/redlock.rules.yml"), -1) {
		alerts = append(alerts, m[1])
	}
	require.NotEmpty(t, alerts)
	require.ElementsMatch(t, alerts, troubleshootingKeys(t, "Alerts"))
	for reason := redlock.LostExpired; reason.String() != "unknown"; reason++ {
		reasons = append(reasons, reason.String())
	}
	require.ElementsMatch(t, reasons, troubleshootingKeys(t, "Lost leases"))
}

func TestTroubleshootingFindsLogMessagesAndKeys(t *testing.T) {
	const source = `package p
func direct() { log.Warn("subject", "redlock: direct") } // "redlock: comment"
func indirect() { text := "redlock: indirect"; log.Error(text) }
func silent() string { return "redlock: no log line" + err.Error() }`
	file, err := parser.ParseFile(token.NewFileSet(), "p.go", source, parser.ParseComments)
	require.NoError(t, err)
	require.Equal(t, []string{"direct", "indirect"}, logMessages(file))
	require.Equal(t, []string{"a", "b"}, rowKeys("`prose`\n| `a`, `b` | `remedy` |\n| symptom | `remedy` |\n"))
}
