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
		isString, isLong := text[0] == '\'' || text[0] == '"', strings.Trim(text, "-=") != "" && strings.Trim(text, "-[=") == ""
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
