package main

import (
	"regexp"
	"slices"
	"testing"
)

var everyPackage = regexp.MustCompile("")

func listRepository(t *testing.T) []*testPackage {
	t.Helper()
	t.Chdir("../..")
	packages, err := listPackages(true)
	if err != nil {
		t.Fatal(err)
	}
	return packages
}

// partsOfTests returns the parts that run each test.
func partsOfTests(packages []*testPackage) map[place][]string {
	found := make(map[place][]string)
	for name, p := range parts {
		for _, j := range p.plan(packages, everyPackage) {
			for _, test := range j.selected {
				found[place{j.name(), test}] = append(found[place{j.name(), test}], name)
			}
		}
	}
	return found
}

// The other parts run smaller sizes of the same tests.
func TestEveryTestHasOnePartThatRunsAllOfIt(t *testing.T) {
	packages := listRepository(t)
	found := partsOfTests(packages)
	for _, p := range packages {
		for test := range p.tests {
			in := found[place{p.name(), test}]
			in = slices.DeleteFunc(in, func(part string) bool { return parts[part].size == "quick" || part == "long" })
			if len(in) != 1 {
				t.Errorf("%s of %s runs in %q", test, p.name(), in)
			}
		}
	}
}

// Each of these tests of the repository is selected by the part that is named beside it.
func TestTheGateKeepsItsTests(t *testing.T) {
	found := partsOfTests(listRepository(t))
	for _, c := range []struct{ folder, test, part string }{
		{"/test/released", "TestReleased", "long"},
		{"/test/nodes", "TestTheReleasedClient", "long"},
		{"/chaos_test", "TestContainersKilledAndStartedAgain", "long"},
		{"/chaos_test", "TestContainersUnderFaults", "long"},
		{"/chaos_test", "TestKillTwoOfFiveUnderLoad", "long"},
		{"/chaos_test", "TestTheDefaultRunNeedsTheQuarantine", "long"},
		{"/test/nodes", "TestSentinelFailover_OnEachVersion", "long"},
		{"/test/nodes", "TestEndpointFailsOverByHand", "long"},
		{"/test/nodes", "TestClusterFullCoverageAndAMovingSlot", "long"},
		{"/test/guards", "TestMutants", "compute"},
		{"/test/interleave", "TestInterleavingsFindRegressions", "compute"},
		{"/test/lock", "TestSemaphore_AdmitsExactlyN", "race"},
	} {
		if in := found[place{rootPath + c.folder, c.test}]; !slices.Contains(in, c.part) {
			t.Errorf("%s of %s runs in %q, and not in %s", c.test, c.folder, in, c.part)
		}
	}
}

func TestTheNewestGoRedisRepeatsTestsOfEachListedPackage(t *testing.T) {
	jobs := parts["long"].plan(listRepository(t), everyPackage)
	for folder := range newestTests {
		if !slices.ContainsFunc(jobs, func(j job) bool { return j.newest && j.folder() == folder }) {
			t.Errorf("no test of %q is repeated", folder)
		}
	}
}

func TestAPartBeginsWithTheSlowPackagesThatAreWanted(t *testing.T) {
	var packages []*testPackage
	for _, folder := range []string{"/fence", "/test/a", "/test/lock", "/test/nodes"} {
		packages = append(packages, &testPackage{path: rootPath + folder, tests: map[string]kind{"TestA": ordinary}})
	}
	var got []string
	for _, j := range parts["race-all"].plan(packages, regexp.MustCompile("^test/")) {
		got = append(got, j.folder())
	}
	if want := []string{"/test/nodes", "/test/lock", "/test/a"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
