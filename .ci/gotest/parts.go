package main

import (
	"maps"
	"regexp"
	"slices"
	"strings"
)

// This file says which tests belong to which part.

// part is the tests that one target of make runs.
type part struct {
	size   string                                 // TEST_SIZE, unless the caller sets that
	nested bool                                   // the nested modules belong to it
	has    func(p *testPackage, test string) bool // nil if it has every test of its kinds
	kinds  []kind                                 // of the tests that it runs
	atOnce int                                    // how many packages run side by side
}

// Two packages run at once, so that one works while the other waits for its servers. With three, two cores are no
// faster, and tests miss their deadlines.
var parts = map[string]part{
	"quick":     {size: "quick", kinds: allKinds, atOnce: 2},
	"race":      {size: "quick", has: (*testPackage).isLibrary, kinds: []kind{ordinary}, atOnce: 2},
	"compute":   {size: "long", nested: true, kinds: []kind{compute}, atOnce: 2},
	"long":      {size: "long", nested: true, has: (*testPackage).goesBeyondQuick, kinds: []kind{ordinary}, atOnce: 2},
	"race-all":  {size: "release", nested: true, kinds: []kind{ordinary}, atOnce: 2},
	"campaigns": {size: "release", nested: true, kinds: []kind{campaign}, atOnce: 1},
}

// notLibrary matches the folders of the root module that neither users' programs nor the supervisor of a job run.
var notLibrary = regexp.MustCompile(`^/(cmd|deploy|docs|examples|internal/(chaos|cli|testing)|test)(/|$)`)

// isLibrary reports whether the gate tests the package with the race detector.
func (p *testPackage) isLibrary(string) bool {
	return p.folder() == "/test/lock" || p.folder() == "/internal/cli/supervise" || !notLibrary.MatchString(p.folder())
}

// goesBeyondQuick reports whether make test leaves out a test, or a part of it.
func (p *testPackage) goesBeyondQuick(test string) bool {
	return p.module != "." || p.mentions.asksForSize(test)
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
	"/test/nodes":                  "Universal|FailoverClient|ClusterClient|NewClient|SharedClient|ClientOptions|ClientReads|NewConnections|TLSWith|LifeCycle",
}

// slowFolders begin first, or they would run on alone when all others have ended.
var slowFolders = []string{"/test/interleave", "/test/guards", "/test/nodes", "/internal/cli", "/internal/chaos", "/docs", "/chaos_test", "/test/lock"}

// job is one test program, and the tests of it that a part runs.
type job struct {
	*testPackage
	selected []string
}

// plan returns the jobs of the part whose packages are wanted, in the order in which they begin.
func (p part) plan(packages []*testPackage, wanted *regexp.Regexp) (jobs []job) {
	for _, pkg := range packages {
		if !wanted.MatchString(strings.TrimPrefix(pkg.folder(), "/")) {
			continue
		}
		selected := slices.DeleteFunc(slices.Sorted(maps.Keys(pkg.tests)), func(test string) bool { return !p.includes(pkg, test) })
		if len(selected) > 0 {
			jobs = append(jobs, job{pkg, selected})
		}
	}
	slices.SortStableFunc(jobs, func(a, b job) int { return a.rank() - b.rank() })
	return jobs
}

func (p part) includes(pkg *testPackage, test string) bool {
	if pkg.module != "." && !p.nested {
		return false
	}
	if !slices.Contains(p.kinds, pkg.tests[test]) {
		return false
	}
	return p.has == nil || p.has(pkg, test)
}

func (j job) rank() int {
	if i := slices.Index(slowFolders, j.folder()); i >= 0 && !j.newest {
		return i
	}
	return len(slowFolders)
}
