package repo_test

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file checks the types of all our code and tests for each system, with the Go of their go.mod. go vet would
// compile every dependency once more for each system, which takes minutes. Its stdversion analyser also misses some
// names, such as fips140.WithoutEnforcement.

// sourcePackage is what go list says of a package or of its variant for tests.
type sourcePackage struct {
	ImportPath, Dir  string
	GoFiles, Imports []string
	ImportMap        map[string]string
	Standard         bool
	DepOnly          bool
	Module           struct{ GoVersion string }
	Error            *struct{ Err string }
}

// typeChecker checks packages from their source, and each of them once. It skips the function bodies of dependencies.
type typeChecker struct {
	fset     *token.FileSet
	parsed   map[string]*ast.File
	checked  map[string]*types.Package // by the files and the imported packages
	added    map[string][]addition     // by the standard package
	since    map[types.Object]int      // the minor version of Go that added a name
	problems []string
}

// addition is a name that a release of Go added to a standard package. member is a field or method of name, or empty.
type addition struct {
	name, member string
	minor        int
}

var apiLine = regexp.MustCompile(`(?m)^pkg ([^ ,]+)[^,]*, (?:method \(\*?(\w+)[^)]*\) (\w+)|type (\w+)\S* (?:struct|interface), (\w+)|\w+ (\w+)).*$`)

func newTypeChecker(t *testing.T) *typeChecker {
	t.Helper()
	c := &typeChecker{
		fset: token.NewFileSet(), parsed: map[string]*ast.File{}, checked: map[string]*types.Package{},
		added: map[string][]addition{}, since: map[types.Object]int{},
	}
	dir := filepath.Join(strings.TrimSpace(goCommand(t, "env", "GOROOT")), "api")
	_, err := os.Stat(filepath.Join(dir, fmt.Sprintf("go1.%d.txt", oldestGo+1))) // a downloaded toolchain has no such lists
	testmain.Need(t, err)
	lists, err := filepath.Glob(filepath.Join(dir, "go1.*.txt"))
	require.NoError(t, err)
	for _, list := range lists {
		minor := minorOf(filepath.Base(list))
		if minor <= oldestGo {
			continue
		}
		text, err := os.ReadFile(list)
		require.NoError(t, err)
		for _, m := range apiLine.FindAllStringSubmatch(string(text), -1) {
			if !strings.Contains(m[0], "//deprecated") {
				c.added[m[1]] = append(c.added[m[1]], addition{m[2] + m[4] + m[6], m[3] + m[5], minor})
			}
		}
	}
	return c
}

// minorOf returns 25 for "1.25.0" and "go1.25.txt".
func minorOf(version string) int {
	minor, _ := strconv.Atoi(strings.Split(version, ".")[1])
	return minor
}

// checkModule checks the packages and tests of the module in dir.
func (c *typeChecker) checkModule(t *testing.T, dir, goos string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", "-C", dir, "list", "-e", "-deps", "-test",
		"-json=ImportPath,Dir,GoFiles,Imports,ImportMap,Standard,DepOnly,Module,Error", "./...")
	cmd.Env, cmd.Stderr = append(os.Environ(), "GOOS="+goos, "GOARCH=amd64", "CGO_ENABLED=0"), t.Output()
	out, err := cmd.Output()
	require.NoError(t, err)
	known := imported{"unsafe": types.Unsafe}
	for list := json.NewDecoder(strings.NewReader(string(out))); list.More(); {
		var p sourcePackage
		require.NoError(t, list.Decode(&p))
		switch {
		case p.Error != nil:
			c.problems = append(c.problems, goos+": "+p.ImportPath+": "+p.Error.Err)
		case p.ImportPath != "unsafe" && !strings.HasSuffix(p.ImportPath, ".test"):
			known[p.ImportPath] = c.checkPackage(t, &p, known, goos)
		}
	}
}

// imported is an importer of packages that are already checked.
type imported map[string]*types.Package

func (i imported) Import(path string) (*types.Package, error) {
	if i[path] == nil {
		return nil, os.ErrNotExist
	}
	return i[path], nil
}

func (c *typeChecker) checkPackage(t *testing.T, p *sourcePackage, known imported, goos string) *types.Package {
	t.Helper()
	imports, key := imported{}, fmt.Sprint(p.Dir, p.GoFiles, p.DepOnly)
	for _, path := range p.Imports {
		imports[path] = known[path]
		key += fmt.Sprintf(" %p", known[path])
	}
	for written, path := range p.ImportMap {
		imports[written] = known[path]
	}
	if done := c.checked[key]; done != nil {
		return done
	}

	config, info := types.Config{Importer: imports, IgnoreFuncBodies: true, Error: func(error) {}}, new(types.Info)
	if !p.DepOnly {
		config.IgnoreFuncBodies, config.GoVersion = false, "go"+p.Module.GoVersion
		config.Error = func(err error) { c.problems = append(c.problems, goos+": "+err.Error()) }
		info.Uses, info.FileVersions = map[*ast.Ident]types.Object{}, map[*ast.File]string{}
	}

	path, _, _ := strings.Cut(p.ImportPath, " ")
	checked, _ := config.Check(path, c.fset, c.parse(t, p), info)
	if p.Standard {
		c.noteAdditions(checked)
	}
	c.reportNewerNames(info)
	c.checked[key] = checked
	return checked
}

func (c *typeChecker) parse(t *testing.T, p *sourcePackage) (files []*ast.File) {
	t.Helper()
	for _, name := range p.GoFiles {
		name = filepath.Join(p.Dir, name)
		if c.parsed[name] == nil {
			file, err := parser.ParseFile(c.fset, name, nil, parser.SkipObjectResolution)
			require.NoError(t, err)
			for _, declaration := range file.Decls {
				if f, ok := declaration.(*ast.FuncDecl); ok && f.Body != nil && !within(p.ImportPath, self) && p.DepOnly {
					f.Body.List = nil // saves memory
				}
			}
			c.parsed[name] = file
		}
		files = append(files, c.parsed[name])
	}
	return files
}

func (c *typeChecker) noteAdditions(standard *types.Package) {
	for _, a := range c.added[standard.Path()] {
		object := standard.Scope().Lookup(a.name)
		if object != nil && a.member != "" {
			object, _, _ = types.LookupFieldOrMethod(object.Type(), true, standard, a.member)
		}
		if object != nil {
			c.since[object] = a.minor
		}
	}
}

// reportNewerNames reports the standard names that are newer than their file's Go, which a build constraint may raise.
func (c *typeChecker) reportNewerNames(info *types.Info) {
	for use, object := range info.Uses {
		since := c.since[object]
		if since == 0 {
			continue
		}
		for file, version := range info.FileVersions {
			if c.fset.File(file.Pos()) == c.fset.File(use.Pos()) && minorOf(version) < since {
				c.problems = append(c.problems, fmt.Sprintf("%s: %s needs Go 1.%d", c.fset.Position(use.Pos()), use.Name, since))
			}
		}
	}
}

var systems = []string{"linux", "darwin", "windows"}

func TestAllCodeCompilesOnEachSystemWithTheGoOfItsModule(t *testing.T) {
	testmain.Long(t)
	for _, goos := range systems {
		c := newTypeChecker(t)
		for _, dir := range modules(t) {
			c.checkModule(t, dir, goos)
		}
		slices.Sort(c.problems)
		for _, problem := range slices.Compact(c.problems) {
			t.Error(problem)
		}
	}
}

func TestTypeCheckerRejectsBadInput(t *testing.T) {
	testmain.Long(t)
	dir := t.TempDir()
	writeFiles(t, dir, map[string]string{
		"go.mod":       "module example.org/bad\ngo 1.25.0",
		"func.go":      `package p; import "errors"; func _() { errors.AsType[error](nil) }`,
		"method.go":    `package p; import "bytes"; func _() { new(bytes.Buffer).Peek(1) }`,
		"interface.go": `package p; import "reflect"; func _(t reflect.Type) { t.Fields(); t.NumField() }`,
		"language.go":  `package p; var _ = new(1)`,
		"unix_test.go": `package p; import "syscall"; var _ = syscall.Kill`,
		"excused.go":   "//go:build go1.26\n\n" + `package p; import "errors"; var _ = errors.AsType[error]`,
	})
	c := newTypeChecker(t)
	c.checkModule(t, dir, "windows")
	var files []string
	for _, problem := range c.problems {
		files = append(files, regexp.MustCompile(`\w+\.go`).FindString(problem))
	}
	require.Equal(t, []string{"func.go", "interface.go", "language.go", "method.go", "unix_test.go"}, slices.Compact(slices.Sorted(slices.Values(files))))
}
