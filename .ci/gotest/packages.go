package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/redlock-go/redlock/internal/core/errtype"
)

// This file finds the tests.

const rootPath = "github.com/redlock-go/redlock"

// kind says what may run beside a test. A directive above the test's function names it, as //gotest:compute does.
type kind string

const (
	ordinary kind = ""         // may have deadlines in real time
	compute  kind = "compute"  // fills a core, and has no deadline
	campaign kind = "campaign" // takes minutes, and needs the machine for itself
)

var allKinds = []kind{ordinary, compute, campaign}

// testPackage is a package with tests.
type testPackage struct {
	module    string // the folder of the module that builds it
	newest    bool   // it is a package of the root that newestModule builds
	path, dir string
	tests     map[string]kind // also examples and fuzz targets
	mentions  mentions
}

// folder is the package's place in the repository, with a leading slash; it is empty for the root package.
func (p *testPackage) folder() string { return strings.TrimPrefix(p.path, rootPath) }

// name tells the two builds of a package apart in the report.
func (p *testPackage) name() string {
	if p.newest {
		return p.path + "@newest"
	}
	return p.path
}

// listPackages returns the packages with tests of the root module, and on request those of the nested modules.
func listPackages(nested bool) (packages []*testPackage, err error) {
	if !nested {
		return listModule(".", "./...")
	}
	modules, err := findModules(".")
	if err != nil {
		return nil, err
	}
	for _, module := range modules {
		own, listErr := listModule(module, "./...")
		if listErr != nil {
			return nil, listErr
		}
		packages = append(packages, own...)
	}
	newest, err := listNewest()
	return append(packages, newest...), err
}

// listNewest returns the packages of newestTests, with only those tests.
func listNewest() ([]*testPackage, error) {
	args := []string{newestTag}
	for _, folder := range slices.Sorted(maps.Keys(newestTests)) {
		args = append(args, rootPath+folder)
	}
	packages, err := listModule(newestModule, args...)
	for _, p := range packages {
		p.newest = true
		repeated := regexp.MustCompile(newestTests[p.folder()])
		maps.DeleteFunc(p.tests, func(test string, _ kind) bool { return !repeated.MatchString(test) })
	}
	return packages, err
}

const newestTag = "-tags=newest"

// listModule returns the packages with tests among those that go list finds in a module. A package that does not
// compile is listed, too, so that its tests fail.
func listModule(module string, args ...string) (packages []*testPackage, err error) {
	list := exec.Command("go", append([]string{"-C", module, "list", "-e", "-find", "-json=ImportPath,Dir,TestGoFiles,XTestGoFiles"}, args...)...)
	out, err := list.Output()
	if failure, failed := errtype.As[*exec.ExitError](err); failed {
		err = fmt.Errorf("%w\n%s", err, failure.Stderr)
	}
	if err != nil {
		return nil, fmt.Errorf("go list in %s: %w", module, err)
	}
	for all := json.NewDecoder(bytes.NewReader(out)); all.More(); {
		var listed struct {
			ImportPath   string   `json:"ImportPath"`
			Dir          string   `json:"Dir"`
			TestGoFiles  []string `json:"TestGoFiles"`
			XTestGoFiles []string `json:"XTestGoFiles"`
		}
		err = all.Decode(&listed)
		if err != nil {
			return nil, err
		}
		p := &testPackage{module: module, path: listed.ImportPath, dir: listed.Dir, tests: make(map[string]kind), mentions: make(mentions)}
		for _, file := range slices.Concat(listed.TestGoFiles, listed.XTestGoFiles) {
			err = p.readTests(filepath.Join(p.dir, file))
			if err != nil {
				return nil, err
			}
		}
		if len(p.tests) > 0 {
			packages = append(packages, p)
		}
	}
	return packages, nil
}

var testFunction = regexp.MustCompile(`^func ((?:Test|Example|Fuzz)[\pL\pN_]*)\(`)

// readTests adds the tests of a file to the package.
func (p *testPackage) readTests(path string) error {
	source, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	marked := ordinary
	for i, line := range strings.Split(string(source), "\n") {
		test := testFunction.FindStringSubmatch(line)
		if test != nil && test[1] != "TestMain" {
			p.tests[test[1]] = marked
		} else if marked != ordinary {
			return fmt.Errorf("%s:%d: put //gotest:%s directly above a test's function", path, i, marked)
		}
		marked = ordinary
		if name, isDirective := strings.CutPrefix(line, "//gotest:"); isDirective {
			marked = kind(name)
			if marked != compute && marked != campaign {
				return fmt.Errorf("%s:%d: %s: write //gotest:compute or //gotest:campaign", path, i+1, line)
			}
		}
	}
	return p.mentions.add(path, source)
}

// findModules lists the folders below root that have a go.mod, the root's own first.
func findModules(root string) (modules []string, err error) {
	err = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && path != root && (strings.HasPrefix(entry.Name(), ".") || entry.Name() == "testdata"):
			return filepath.SkipDir
		case entry.Name() == "go.mod":
			modules = append(modules, filepath.Dir(path))
		}
		return nil
	})
	slices.Sort(modules)
	return modules, err
}
