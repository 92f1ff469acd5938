package instrument

import (
	"cmp"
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
	"context":      {"AfterFunc": "AfterDone"},
	"runtime":      {"Gosched": "Stop"},
	"math/rand/v2": {"IntN": "IntN", "Int64N": "Int64N", "N": "N", "Float64": "Float64", "Uint32": "Uint32"},
	"crypto/rand":  {"Read": "Read"},
}

// observed is the method that ends with a call of interleave.Observe. It alone gives a token the backing of a node, so a
// test learns of every token that the lemma is about, and the library needs no hook.
const observed = "recordBacking"

// bracketed is the method that runs within interleave.Bracket. It alone lets another client's probe confirm a master, which
// a test sees by comparing the receiver before and after.
const bracketed = "readRecord"

// overlayFile is the format of go build's -overlay flag.
type overlayFile struct {
	Replace map[string]string `json:"Replace"`
}

// Packages rewrites the packages in dirs, writes the result to the directory out, and returns the path of an overlay
// for go build. If base is the path of an overlay, the result includes it, and its files are the ones rewritten.
func Packages(dirs []string, out, base string) (overlay string, err error) {
	replace, err := readOverlay(base)
	if err != nil {
		return "", err
	}
	var files []string
	for _, dir := range dirs {
		some, err := filepath.Glob(filepath.Join(dir, "*.go"))
		if err != nil {
			return "", err
		}
		files = append(files, some...)
	}
	set, source, parsed := token.NewFileSet(), make(map[string][]byte), make(map[string]*ast.File)
	for _, path := range files {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		source[path], err = os.ReadFile(cmp.Or(replace[path], path)) // #nosec G304 -- of the package that is given
		if err != nil {
			return "", err
		}
		parsed[path], err = parser.ParseFile(set, path, source[path], parser.SkipObjectResolution)
		if err != nil {
			return "", err
		}
	}
	maps := make(map[string]map[string]bool)
	for _, dir := range dirs {
		dir = filepath.Clean(dir)
		maps[dir] = mapFields(parsed, dir)
	}
	written := 0
	put := func(path string, text []byte) error {
		to := filepath.Join(out, fmt.Sprintf("%d_%s", written, filepath.Base(path)))
		written++
		replace[path] = to
		return os.WriteFile(to, text, 0o600)
	}
	for path, f := range parsed {
		w := &rewriter{base: f.FileStart, source: source[path], names: make(map[string]map[string]string), maps: maps[filepath.Dir(path)]}
		text, err := w.file(f)
		if err == nil {
			err = put(path, []byte(text))
		}
		if err != nil {
			return "", fmt.Errorf("%s: %w", path, err)
		}
	}
	text, err := json.Marshal(overlayFile{replace})
	if err != nil {
		return "", err
	}
	overlay = filepath.Join(out, "overlay.json")
	return overlay, os.WriteFile(overlay, text, 0o600)
}

// readOverlay returns the replacements of the overlay at path, or none if path is empty.
func readOverlay(path string) (map[string]string, error) {
	overlay := overlayFile{make(map[string]string)}
	if path == "" {
		return overlay.Replace, nil
	}
	text, err := os.ReadFile(path) // #nosec G304 -- written by the test
	if err == nil {
		err = json.Unmarshal(text, &overlay)
	}
	return overlay.Replace, err
}

// mapFields are the names of struct fields that are maps wherever the package in dir can see one of that
// name: to go through a map in the order of its keys, one has to know that it is a map.
func mapFields(files map[string]*ast.File, dir string) map[string]bool {
	is := make(map[string]bool)
	for path, f := range files {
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
					if !name.IsExported() && filepath.Dir(path) != dir {
						continue
					}
					was, seen := is[name.Name]
					is[name.Name] = isMap && (was || !seen)
				}
			}
			return true
		})
	}
	return is
}
