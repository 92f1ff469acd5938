package main

import (
	"fmt"
	"io/fs"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

const rootPath = "github.com/redlock-go/redlock"

// job is one go test command: the folder of a module, and its packages.
type job struct{ module, pattern string }

// flags returns the job's own flags for go test.
func (j job) flags() []string {
	if tests, repeated := newestTests[strings.TrimPrefix(j.pattern, rootPath)]; repeated && j.module == newestModule {
		return []string{"-tags=newest", "-run=" + tests}
	}
	return nil
}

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

// newestModule requires the newest go-redis and client_golang, and a Go with newer GODEBUG defaults. The root module
// requires the oldest.
const newestModule = "test/interop"

// newestTests are the tests of the root module that depend on those, by their package. They run
// a second time in newestModule.
var newestTests = map[string]string{
	"":                             ".",
	"/fence/fenceredis":            ".",
	"/internal/core/config":        ".",
	"/internal/core/redisconn":     ".",
	"/plugs/httplock/redisanswers": ".",
	"/promredlock":                 ".",
	"/redsync":                     "Pool|Client|Cluster",
	"/test/nodes":                  "Universal|FailoverClient|ClusterClient|NewClient|SharedClient|Field|NewConnections|TLSWith|LifeCycle",
}

func newestJobs() (jobs []job) {
	for _, pkg := range slices.Sorted(maps.Keys(newestTests)) {
		jobs = append(jobs, job{newestModule, rootPath + pkg})
	}
	return jobs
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
	return append(jobs, newestJobs()...), nil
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
