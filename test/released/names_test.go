package released_test

import (
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

const library = "github.com/redlock-go/redlock"

// private matches the folders that no user imports.
var private = regexp.MustCompile(`^(bench|bin|chaos_test|cmd|deploy|docs|examples|test)(/|$)|(^|/)(internal|testdata)(/|$)`)

func TestManual_Names(t *testing.T) {
	testmain.Long(t)
	shown := testdata.lines(t, namesFile)
	require.NotEmpty(t, shown)
	report(t, missing(shown, listNames(t)))
}

// listNames returns the exported names of all modules that users import, such as redlock.New and redlock.Lease.Release.
func listNames(t *testing.T) (all []string) {
	t.Helper()
	for _, file := range filesIn(t, checkout) {
		if filepath.Base(file) == "go.mod" && !private.MatchString(file) {
			for _, pkg := range loadPackages(t, filepath.Join(checkout, filepath.Dir(file))) {
				all = append(all, namesOf(pkg)...)
			}
		}
	}
	return sortedSet(all)
}

// loadPackages compiles the public packages of a module.
func loadPackages(t *testing.T, dir string) (all []*types.Package) {
	t.Helper()
	paths := lines(goCommand(t, dir, "list", "-e", "-find", "-f", "{{if .GoFiles}}{{.ImportPath}}{{end}}", "./..."))
	paths = slices.DeleteFunc(paths, func(path string) bool { return private.MatchString(strings.TrimPrefix(path, library+"/")) })

	for _, line := range lines(goCommand(t, dir, "list", append([]string{"-export", "-f", "{{.ImportPath}} {{.Export}}"}, paths...)...)) {
		path, export, _ := strings.Cut(line, " ")
		pkg, err := importer.ForCompiler(token.NewFileSet(), "gc", func(string) (io.ReadCloser, error) { return os.Open(export) }).Import(path)
		require.NoError(t, err)
		all = append(all, pkg)
	}
	return all
}

func namesOf(pkg *types.Package) (all []string) {
	add := func(prefix string, o types.Object) {
		if o.Exported() {
			all = append(all, prefix+"."+o.Name())
		}
	}

	for _, name := range pkg.Scope().Names() {
		o := pkg.Scope().Lookup(name)
		add(pkg.Name(), o)
		if _, isType := o.(*types.TypeName); !isType || !o.Exported() {
			continue
		}

		prefix := pkg.Name() + "." + name
		for _, receiver := range []types.Type{o.Type(), types.NewPointer(o.Type())} {
			for method := range types.NewMethodSet(receiver).Methods() {
				add(prefix, method.Obj())
			}
		}
		if fields, ok := o.Type().Underlying().(*types.Struct); ok {
			for field := range fields.Fields() {
				add(prefix, field)
			}
		}
	}
	return all
}

// isShown reports whether a text has a name: behind its package, its type or a variable that is named after the type, or at
// the start of a code span. The last counts only for a name that no other one shares, or for one of the Locker or the root.
func isShown(text, name string, all []string) bool {
	parts := strings.Split(name, ".")
	owner, word := parts[len(parts)-2], parts[len(parts)-1]
	if regexp.MustCompile(`\b(?i:` + owner + `)\.` + word + `\b`).MatchString(text) {
		return true
	}

	isShared := slices.ContainsFunc(all, func(other string) bool { return other != name && strings.HasSuffix(other, "."+word) })
	if isShared && owner != "redlock" && owner != "Locker" {
		return false
	}
	return regexp.MustCompile("`[*.]?" + word + "[`(]").MatchString(text)
}

func TestIsShown(t *testing.T) {
	all := []string{"redlock.WithTTL", "redlock.Locker.Do", "redlock.Sharded.Do", "redlock.Lease.Release", "redlock.Status.Waiting"}
	for text, want := range map[string][]string{
		"`WithTTL(0)` or `Waiting`":         {"redlock.WithTTL", "redlock.Status.Waiting"},
		"Call `Do`.":                        {"redlock.Locker.Do"},
		"lease.Release(ctx); `Sharded.Do`":  {"redlock.Sharded.Do", "redlock.Lease.Release"},
		"Do not wait. `WithTTLs`, Release.": {},
	} {
		require.Equal(t, want, slices.DeleteFunc(slices.Clone(all), func(name string) bool { return !isShown(text, name, all) }), text)
	}
}
