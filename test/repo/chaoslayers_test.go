package repo_test

import (
	"slices"
	"strings"
	"testing"
)

// engine is the package of redlock chaos that has the run, the schedule and the scenarios.
const engine = self + "/internal/chaos"

// engineLayers are the packages under engine, the lowest first. Of that tree, each may import only those before it, and
// so none imports engine itself.
var engineLayers = []string{
	"judge", "worklog", "faultproxy", "wire", "sweep", "redisproc",
	"runclock", "fault", "testbed", "lockkeys", "builtin",
}

// upwardInEngine are the imports within engine that do not run down, and the packages that lack a layer or a use.
func (g graph) upwardInEngine() (bad []string) {
	for i, name := range engineLayers {
		path := engine + "/" + name
		if _, ok := g[path]; !ok {
			bad = append(bad, path+" is no part of the engine: take it off the list")
		}
		for _, next := range g[path].Imports {
			if within(next, engine) && !slices.Contains(engineLayers[:i], strings.TrimPrefix(next, engine+"/")) {
				bad = append(bad, path+" imports "+next+", which is not below it")
			}
		}
	}

	for path := range g {
		if name, isUnder := strings.CutPrefix(path, engine+"/"); isUnder && !slices.Contains(engineLayers, name) {
			bad = append(bad, path+" has no layer: add it to engineLayers")
		}
	}
	return bad
}

// Each package of the chaos engine is in engineLayers, and imports from the engine only the layers before its own.
func TestChaosImportsRunDown(t *testing.T) {
	for _, bad := range listDeps(t, "linux", engine).upwardInEngine() {
		t.Errorf("%s\nA lower package knows no scenario: tell it what to do, as testbed.Spec does.", bad)
	}
}

func TestChaosImportsRunDownRejectsBadInput(t *testing.T) {
	g := graph{
		engine + "/testbed":   {Imports: []string{engine, engine + "/scenarios", engine + "/lockkeys", engine + "/fault"}},
		engine + "/scenarios": {},
	}
	bad := strings.Join(g.upwardInEngine(), "\n")

	for _, want := range []string{
		"testbed imports " + engine + ",", "testbed imports " + engine + "/scenarios,", "testbed imports " + engine + "/lockkeys,",
		"scenarios has no layer", "builtin is no part",
	} {
		if !strings.Contains(bad, want) {
			t.Errorf("no finding says %q in\n%s", want, bad)
		}
	}
	if strings.Contains(bad, "imports "+engine+"/fault") {
		t.Errorf("an import that runs down is a finding:\n%s", bad)
	}
}
