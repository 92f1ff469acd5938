package docs

import (
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

// The manual stays short enough to read: a new fact replaces an old one, or goes to go doc or docs/design.
func TestStyleManualIsShortAndListed(t *testing.T) {
	pages, err := filepath.Glob("docs/*.md")
	require.NoError(t, err)
	require.LessOrEqual(t, len(pages), 15)
	readme, size := page(t, "README.md"), 0
	question := regexp.MustCompile(`(?m)^#+ .*\?$`)
	for _, path := range pages {
		text := page(t, path)
		size += len(text)
		require.Contains(t, readme, "]("+path+")", "the README lists every page")
		require.Empty(t, question.FindAllString(text, -1), "%s: a heading names its subject", path)
	}
	require.LessOrEqual(t, size, 133_000)
	require.Less(t, len(page(t, "CHANGELOG.md")), 8500)
}
