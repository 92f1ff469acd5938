package instrument

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"strings"
)

// with is the package whose things take the place of others.
const with = "github.com/redlock-go/redlock/internal/testing/interleave"

// swapped is what takes the place of what, by import path.
var swapped = map[string]map[string]string{
	"sync":         {"Mutex": "Mutex", "Once": "Once", "Pool": "Pool", "WaitGroup": "WaitGroup"},
	"time":         {"Now": "Now", "AfterFunc": "AfterFunc"},
	"runtime":      {"Gosched": "Stop"},
	"math/rand/v2": {"IntN": "IntN", "Int64N": "Int64N", "N": "N", "Uint32": "Uint32"},
	"crypto/rand":  {"Read": "Read"},
}

// Change puts one text of a file, which is named by the end of its path, in the place of another, as
// if a mend had not been made.
type Change struct{ File, Is, Was string }

// Packages rewrites the packages in some folders, writes the outcome to the folder out, and
// returns the path of an overlay that has all of it.
func Packages(dirs []string, out string, changes ...Change) (overlay string, err error) {
	var files []string
	for _, dir := range dirs {
		some, err := filepath.Glob(filepath.Join(dir, "*.go"))
		if err != nil {
			return "", err
		}
		files = append(files, some...)
	}
	made := make(map[string]bool)
	set, source, parsed := token.NewFileSet(), make(map[string][]byte), make(map[string]*ast.File)
	for _, path := range files {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		if source[path], err = os.ReadFile(path); err != nil { // #nosec G304 -- of the package that is given
			return "", err
		}
		for _, c := range changes {
			if !strings.HasSuffix(path, string(filepath.Separator)+filepath.FromSlash(c.File)) {
				continue
			}
			made[c.File] = true
			if strings.Count(string(source[path]), c.Is) != 1 {
				return "", fmt.Errorf("%s: %q does not stand there once", c.File, c.Is)
			}
			source[path] = []byte(strings.Replace(string(source[path]), c.Is, c.Was, 1))
		}
		if parsed[path], err = parser.ParseFile(set, path, source[path], parser.SkipObjectResolution); err != nil {
			return "", err
		}
	}
	for _, c := range changes {
		if !made[c.File] {
			return "", fmt.Errorf("%s is no file of %s", c.File, strings.Join(dirs, ", "))
		}
	}
	maps := mapFields(parsed)
	replace := make(map[string]string)
	put := func(path string, text []byte) error {
		to := filepath.Join(out, fmt.Sprintf("%d_%s", len(replace), filepath.Base(path)))
		replace[path] = to
		return os.WriteFile(to, text, 0o600)
	}
	for path, f := range parsed {
		w := &rewriter{base: f.FileStart, source: source[path], names: make(map[string]map[string]string), maps: maps}
		text, err := w.file(f)
		if err == nil {
			err = put(path, []byte(text))
		}
		if err != nil {
			return "", fmt.Errorf("%s: %w", path, err)
		}
	}
	text, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	overlay = filepath.Join(out, "overlay.json")
	return overlay, os.WriteFile(overlay, text, 0o600)
}

// mapFields are the names of struct fields that are maps wherever there is one of that
// name: to go through a map in the order of its keys, one has to know that it is a map.
func mapFields(files map[string]*ast.File) map[string]bool {
	is := make(map[string]bool)
	for _, f := range files {
		ast.Inspect(f, func(n ast.Node) bool {
			s, ok := n.(*ast.StructType)
			if !ok {
				return true
			}
			for _, field := range s.Fields.List {
				isMap := false
				if m, ok := field.Type.(*ast.MapType); ok {
					key, ok := m.Key.(*ast.Ident)
					isMap = ok && (key.Name == "string" || key.Name == "int")
				}
				for _, name := range field.Names {
					was, seen := is[name.Name]
					is[name.Name] = isMap && (was || !seen)
				}
			}
			return true
		})
	}
	return is
}
