package docs

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// ways out of an example, as a service has them.
var ways = strings.NewReplacer("panic(err)", "return err", "log.Fatal(err)", "return err")

// wholeFiles have examples that are functions of their own, so that a test can call them.
var wholeFiles = []string{"test/frameworks/recipes_test.go"}

// bare is a line of code without its place, and with a service's way out.
func bare(line string) string {
	return strings.Join(strings.Fields(ways.Replace(line)), " ")
}

// missing is the first line of a snippet that an example does not have behind those before it; "" for none.
func missing(snippet, example string) string {
	lines := strings.Split(example, "\n")
	for want := range strings.Lines(snippet) {
		for {
			if len(lines) == 0 {
				return want
			}
			line := lines[0]
			lines = lines[1:]
			if bare(line) == bare(want) {
				break
			}
		}
	}
	return ""
}

// Whoever copies from a page copies what was compiled and run: each snippet is an example's, which
// may have more lines.
func TestSnippetsAreThoseOfExamples(t *testing.T) {
	var examples []string
	body := regexp.MustCompile(`(?ms)^func Example.*?^}`)
	require.NoError(t, filepath.WalkDir(".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".go" {
			return err
		}
		text, err := os.ReadFile(path)
		if path := filepath.ToSlash(path); strings.HasPrefix(path, "examples/") || slices.Contains(wholeFiles, path) {
			examples = append(examples, string(text))
		} else if strings.HasSuffix(path, "_test.go") {
			examples = append(examples, body.FindAllString(string(text), -1)...)
		}
		return err
	}))

	pages, err := filepath.Glob("docs/*.md")
	require.NoError(t, err)
	for _, page := range append(pages, "README.md", "otelredlock/README.md") {
		text, err := os.ReadFile(page)
		require.NoError(t, err)
		snippets := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(string(text), -1)
		for _, snippet := range snippets {
			found, furthest := false, ""
			for _, example := range examples {
				at := missing(snippet[1], example)
				found = found || at == ""
				if strings.Index(snippet[1], at) > strings.Index(snippet[1], furthest) {
					furthest = at
				}
			}
			if !found {
				t.Errorf("%s has a snippet that no example has; the first line that is nowhere behind the others: %s\n%s", page, furthest, snippet[1])
			}
		}
	}
}

func TestSnippetsRejectBadInput(t *testing.T) {
	const example = "func ExampleX() {\n\ta := 1\n\tif err != nil {\n\t\tpanic(err)\n\t}\n\tb := 2 // two\n}"
	require.Empty(t, missing("a := 1\nif err != nil {\n\treturn err\n}\n", example))
	require.Empty(t, missing("a := 1\nb := 2 // two\n", example))
	require.Equal(t, "a := 1\n", missing("b := 2 // two\na := 1\n", example), "in this order")
	require.Equal(t, "c := 3\n", missing("a := 1\nc := 3\n", example))
}
