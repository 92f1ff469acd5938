package docs

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStyleEveryPageIsListed(t *testing.T) {
	pages, err := filepath.Glob("docs/*.md")
	require.NoError(t, err)
	readme := page(t, "README.md")
	for _, path := range pages {
		require.Contains(t, readme, "]("+path+")", "the README lists every page")
	}
}
