package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// anchors are the headings of a page, as links name them.
func anchors(text string) map[string]bool {
	text = regexp.MustCompile("(?ms)^\\s*```.*?^\\s*```").ReplaceAllString(text, "")
	all := make(map[string]bool)
	dropped := regexp.MustCompile(`[^\p{L}\p{N}_ -]`)
	for _, m := range regexp.MustCompile(`(?m)^#+ (.*)$`).FindAllStringSubmatch(text, -1) {
		plain := dropped.ReplaceAllString(strings.ToLower(m[1]), "")
		all[strings.ReplaceAll(plain, " ", "-")] = true
	}
	return all
}

// TestStylePagesLeadSomewhere: files move, and pages that name them are forgotten. So each link, each
// anchor and each file of Go or Lua that a page names has to be there. A page may name a file without its folder.
func TestStylePagesLeadSomewhere(t *testing.T) {
	var pages, files []string
	linesOf(t, "", func(path, _ string) {
		if len(files) == 0 || files[len(files)-1] != path {
			files = append(files, path)
		}
	}, ".go", ".lua", ".md")

	link := regexp.MustCompile(`\]\(([^)#\s]*)(?:#([^)\s]+))?\)`)
	file := regexp.MustCompile("`([\\w./-]+\\.(?:go|lua))`")
	headings := make(map[string]map[string]bool)
	sources := "/" + strings.Join(files, "\n/") + "\n"

	for _, path := range files {
		if filepath.Ext(path) != ".md" {
			continue
		}
		pages = append(pages, path)
		text := page(t, path)

		for _, m := range link.FindAllStringSubmatch(text, -1) {
			if strings.Contains(m[1], "://") {
				continue
			}
			target := path
			if m[1] != "" {
				target = filepath.Join(filepath.Dir(path), m[1])
			}
			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s: the link %s leads nowhere: %v", path, m[0], err)
				continue
			}
			if m[2] != "" && headings[target] == nil {
				headings[target] = anchors(page(t, target))
			}
			if m[2] != "" && !headings[target][m[2]] {
				t.Errorf("%s: %s has no heading %q", path, target, m[2])
			}
		}

		for _, m := range file.FindAllStringSubmatch(text, -1) {
			if !strings.Contains(sources, "/"+m[1]+"\n") {
				t.Errorf("%s names %s, which is no file: name the one that is meant", path, m[1])
			}
		}
	}

	require.Greater(t, len(pages), 10)
}
