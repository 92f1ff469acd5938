package docs

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/config"
)

// connectingSection returns a section of docs/connecting.md, with its subsections.
func connectingSection(t *testing.T, heading string) string {
	t.Helper()
	_, rest, ok := strings.Cut(page(t, "docs/connecting.md"), "\n## "+heading+"\n")
	require.True(t, ok, "there is no section %q", heading)
	section, _, _ := strings.Cut(rest, "\n## ")
	return section
}

// Each message that the page quotes for a failed first connection is part of a string literal of the product.
func TestConnectingQuotesTheProduct(t *testing.T) {
	var texts []string
	for _, file := range parseProduct(t, "internal/core") {
		texts = append(texts, stringLiterals(file)...)
	}
	keys := rowKeys(connectingSection(t, "When the first connection fails"))
	require.Greater(t, len(keys), 25)
	for _, key := range keys {
		if !slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(text, key) }) {
			t.Errorf("docs/connecting.md quotes %q, which no message contains", key)
		}
	}
}

func TestConnectingShowsAddressesThatParse(t *testing.T) {
	parse := func(list string) error {
		_, err := redlock.ParseNodes(config.Split(list)...)
		return err
	}
	span := regexp.MustCompile("`([^`]+)`")

	forms := table(connectingSection(t, "Addresses"), "A ")
	require.Greater(t, len(forms), 5)
	for _, cells := range forms {
		for _, m := range span.FindAllStringSubmatch(cells[1], -1) {
			require.NoError(t, parse(m[1]), m[1])
		}
	}

	rewrites := table(connectingSection(t, "Addresses from a platform or redis-cli"), "`")
	require.Greater(t, len(rewrites), 10)
	for _, cells := range rewrites {
		have, write := span.FindStringSubmatch(cells[0])[1], span.FindStringSubmatch(cells[1])[1]
		require.ErrorIs(t, parse(have), redlock.ErrConfig, have)
		require.NoError(t, parse(write), write)
	}
}
