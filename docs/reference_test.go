package docs

import (
	"bytes"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/cli"
)

// TestStyleReferenceIsWhole: who adds an option or a command adds it to the page on which people look for it.
func TestStyleReferenceIsWhole(t *testing.T) {
	reference := page(t, "docs/reference.md")
	options := regexp.MustCompile(`(?m)^func (With\w+)\(.*\) (?:Lock)?Option\b`).FindAllStringSubmatch(sources(t, "."), -1)
	require.Greater(t, len(options), 20)
	for _, m := range options {
		if m[1] != "WithRenewal" && !strings.Contains(reference, "`"+m[1]+"`") { // which is the default
			t.Errorf("docs/reference.md lacks the option %s: add a row", m[1])
		}
	}
	var help bytes.Buffer
	require.Zero(t, cli.Run(t.Context(), []string{"--help"}, nil, nil, &help, &help))
	commands := regexp.MustCompile(`(?m)^  ([a-z]+) {2,}[A-Z]`).FindAllStringSubmatch(help.String(), -1)
	require.Greater(t, len(commands), 10)
	for _, m := range commands {
		if !strings.Contains(reference, "| `redlock "+m[1]) {
			t.Errorf("docs/reference.md lacks the command %s: add a row", m[1])
		}
	}
}
