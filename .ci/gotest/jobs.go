package main

import (
	"fmt"
	"io/fs"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

const rootPath = "github.com/redlock-go/redlock"

// job is one go test command: the folder of a module, and its packages.
type job struct{ module, pattern string }

// slowJobs begin first, or they would run on alone when all others have ended.
var slowJobs = []job{
	{"chaos_test", rootPath + "/chaos_test"},
	{".", rootPath + "/test/interleave"},
	{".", rootPath + "/internal/testing/search"},
	{".", rootPath + "/internal/testing/simjobs"},
	{".", rootPath + "/test/guards"},
	{".", rootPath + "/test/nodes"},
	{".", rootPath + "/docs"},
	{".", rootPath + "/test/lock"},
}

// newerClientJobs repeat the tests that depend on go-redis' behaviour in a module that requires a newer one.
var newerClientJobs = []job{
	{"test/interop", rootPath},
	{"test/interop", rootPath + "/internal/core/redisconn"},
}

// planJobs returns a job for each package with tests, of all modules, in the order in which they begin.
func planJobs() (jobs []job, err error) {
	modules, err := findModules(".")
	if err != nil {
		return nil, err
	}
	jobs = slices.Clone(slowJobs)
	for _, module := range modules {
		out, err := exec.Command("go", "-C", module, "list", "-e", "-f", "{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}", "./...").Output()
		if err != nil {
			return nil, fmt.Errorf("go list in %s: %w", module, err)
		}
		for pkg := range strings.FieldsSeq(string(out)) {
			if j := (job{module, pkg}); !slices.Contains(slowJobs, j) {
				jobs = append(jobs, j)
			}
		}
	}
	return append(jobs, newerClientJobs...), nil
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
