package scripts

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// luaText finds the strings of Lua, the beginnings of its long strings and long comments, and its other comments.
var luaText = regexp.MustCompile(`'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"|(?:--)?\[=*\[|--.*`)

// misread returns the first piece of Lua that code would damage, "" if there is none.
func misread(source string) string {
	for _, text := range luaText.FindAllString(source, -1) {
		isString := text[0] == '\'' || text[0] == '"'
		isLong := strings.Trim(text, "-=") != "" && strings.Trim(text, "-[=") == ""
		if isLong || isString && strings.Contains(text, "--") {
			return text
		}
	}
	return ""
}

func TestNoScriptHasDashesInAString(t *testing.T) {
	own, _ := filepath.Glob("*.lua")
	included, _ := filepath.Glob("lib/*.lua")
	require.NotEmpty(t, included)
	for _, file := range slices.Concat(own, included) {
		source, err := os.ReadFile(file)
		require.NoError(t, err)
		require.Empty(t, misread(string(source)), file)
	}
}

func TestMisreadRejectsBadInput(t *testing.T) {
	for _, source := range []string{`x = 'a--b'`, `x = "it's" .. "--"`, `x = 'a\'--'`, "x = [[a]]", "--[==[ a\nb ]==]", "-- it's\nx = '--'"} {
		require.NotEmpty(t, misread(source), source)
	}
	require.Empty(t, misread("x = 'a' -- 'b--c'\ny = t[u[1]]"))
}

var multipleAssignment = regexp.MustCompile(`(?m)(?:^|\b(?:then|else|do) )(\w[\w\[\]]*(?:, [^=,]+)+) = (.*)`)

// earlyOverwrite returns the first multiple assignment that gopher-lua may get wrong, since it assigns to one variable
// before it evaluates the next value.
func earlyOverwrite(source string) string {
	for _, found := range multipleAssignment.FindAllStringSubmatch(source, -1) {
		later := found[2]
		for target := range strings.SplitSeq(found[1], ", ") {
			later = afterFirstValue(later)
			if regexp.MustCompile(`\b` + regexp.QuoteMeta(target) + `\b`).MatchString(later) {
				return found[0]
			}
		}
	}
	return ""
}

func afterFirstValue(values string) string {
	depth := 0
	for i, c := range values {
		switch {
		case strings.ContainsRune("({[", c):
			depth++
		case strings.ContainsRune(")}]", c):
			depth--
		case c == ',' && depth == 0:
			return values[i+1:]
		}
	}
	return ""
}

func TestNoAssignmentReadsWhatItHasWritten(t *testing.T) {
	for _, sc := range All() {
		require.Empty(t, earlyOverwrite(sc.Source), "%s: write two assignments", sc.Name)
	}
}

func TestEarlyOverwriteRejectsBadInput(t *testing.T) {
	for _, source := range []string{"a, b = b, a", "if x then a, b, c = 1, 2, f(0, b) end"} {
		require.NotEmpty(t, earlyOverwrite(source), source)
	}
	require.Empty(t, earlyOverwrite("a, b = f(1, a), f(2, b)\nlocal a, b = b, a"))
}
