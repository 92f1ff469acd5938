package released_test

import (
	"encoding/json"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/releases"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

const library = "github.com/redlock-go/redlock"

// private matches the folders that no user imports.
var private = regexp.MustCompile(`^(bench|bin|chaos_test|cmd|deploy|docs|examples|test)(/|$)|(^|/)(internal|testdata)(/|$)`)

// short returns a package's folder, "redlock" for the root, and the whole path of another project's package.
func short(importPath string) string {
	if importPath == library {
		return "redlock"
	}
	return strings.TrimPrefix(importPath, library+"/")
}

func isOurs(importPath string) bool { return short(importPath) != importPath }

func isPublic(importPath string) bool {
	return isOurs(importPath) && !private.MatchString(short(importPath))
}

// modules returns the folders of the importable modules, by the modules' last names. It also reads the private folders:
// that makes go test drop a cached result when any source changes.
func modules(t *testing.T) map[string]string {
	t.Helper()
	all := make(map[string]string)
	require.NoError(t, fs.WalkDir(os.DirFS(*source), ".", func(file string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil, file == ".":
		case entry.IsDir() && file[0] == '.':
			return fs.SkipDir
		case entry.Name() == "go.mod" && !private.MatchString(file):
			all[path.Base(path.Join(library, path.Dir(file)))] = absolute(t, *source, path.Dir(file))
		}
		return err
	}))
	return all
}

// listed is a package as go list describes it.
type listed struct {
	ImportPath, Export string
	Imports, Deps      []string
	DepOnly            bool
	Module             struct{ Path string }
}

// listModule compiles the public packages of a module, and returns them and their dependencies by import path.
func listModule(t *testing.T, dir string) map[string]listed {
	t.Helper()
	paths := lines(goCommand(t, dir, "list", "-e", "-find", "-f", "{{if .GoFiles}}{{.ImportPath}}{{end}}", "./..."))
	paths = slices.DeleteFunc(paths, func(p string) bool { return !isPublic(p) })
	if len(paths) == 0 {
		return nil
	}
	out := goCommand(t, dir, "list", append([]string{"-deps", "-export", "-json=ImportPath,Export,Imports,Deps,DepOnly,Module"}, paths...)...)
	all := make(map[string]listed)
	for decoder := json.NewDecoder(strings.NewReader(out)); decoder.More(); {
		var p listed
		require.NoError(t, decoder.Decode(&p))
		all[p.ImportPath] = p
	}
	return all
}

func (g *gate) checkModules(t *testing.T) {
	dirs := modules(t)
	var released []string
	for _, release := range g.tested {
		entries, _ := os.ReadDir(g.archive.path(release, "imports")) // next has none
		for _, entry := range entries {
			released = append(released, strings.TrimSuffix(entry.Name(), ".txt"))
		}
	}
	require.Contains(t, released, "redlock")
	for _, name := range sortedSet(released) {
		t.Run(name, func(t *testing.T) {
			require.Contains(t, dirs, name, "a released module is gone")
			if name != "redlock" {
				testmain.Long(t) // compiles the framework that the module integrates
			}
			packages := listModule(t, dirs[name])
			problems := g.except.broken(g.archive.facts(t, "api/"+name+".txt", g.tested...), listAPI(t, packages))
			for _, release := range g.tested {
				problems = append(problems, g.except.newImports(g.archive.facts(t, "imports/"+name+".txt", release), listImports(packages, isOurs))...)
			}
			report(t, sortedSet(problems))
		})
	}
}

// Nested modules import internal packages of the root, and a user can upgrade the root alone.
func TestNestedModulesOfReleasesCompile(t *testing.T) {
	testmain.Long(t)
	for name, dir := range modules(t) {
		folder, err := filepath.Rel(absolute(t, *source), dir)
		require.NoError(t, err)
		if folder == "." {
			continue
		}

		for _, r := range releases.All(t) {
			wasReleased := read(t, archive("testdata").path(string(r.Name), "imports", name+".txt")) != ""
			if wasReleased {
				t.Run(name+"/"+string(r.Name), func(t *testing.T) { r.CompileModule(t, folder) })
			}
		}
	}
}
