package docs

import (
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStyleEveryPageIsListed(t *testing.T) {
	pages, err := filepath.Glob("docs/*.md")
	require.NoError(t, err)
	readme := page(t, "README.md")
	question := regexp.MustCompile(`(?m)^#+ .*\?$`)
	for _, path := range pages {
		text := page(t, path)
		require.Contains(t, readme, "]("+path+")", "the README lists every page")
		require.Empty(t, question.FindAllString(text, -1), "%s: a heading names its subject", path)
	}
}
