package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestModulesAtAnyDepth(t *testing.T) {
	root := t.TempDir()
	for _, dir := range []string{".", "bench", "plugs/cron", "plugs/deep/down", ".git/x", "bench/testdata/y", "no/module"} {
		if err := os.MkdirAll(filepath.Join(root, dir), 0o755); err != nil {
			t.Fatal(err)
		}
		if dir != "no/module" {
			if err := os.WriteFile(filepath.Join(root, dir, "go.mod"), []byte("module x\n"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	t.Chdir(root)
	got, err := findModules(".")
	if want := []string{".", "bench", "plugs/cron", "plugs/deep/down"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("modules %q, %v, want %q", got, err, want)
	}
}

// make vet and make lint go where the tests do.
func TestMakeKnowsTheModules(t *testing.T) {
	t.Chdir("../..")
	want, err := findModules(".")
	if err != nil {
		t.Fatal(err)
	}
	out, err := exec.CommandContext(t.Context(), "make", "--no-print-directory", "--eval=modules: ; @echo $(MODULES)", "modules").Output()
	if got := strings.Fields(string(out)); err != nil || !slices.Equal(got, want) {
		t.Errorf("make has %q, %v; go test has %q", got, err, want)
	}
}

func TestEachPackageIsOneJobWithTheSlowFirst(t *testing.T) {
	t.Chdir("../..")
	jobs, err := planJobs()
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(jobs[:len(slowJobs)], slowJobs) {
		t.Errorf("jobs %v, want %v first", jobs, slowJobs)
	}
	planned := make(map[job]int)
	for _, j := range jobs {
		planned[j]++
	}
	for _, j := range slices.Concat(slowJobs, newestJobs(), []job{{".", rootPath}, {"plugs/cronlock", rootPath + "/plugs/cronlock"}}) {
		if planned[j] != 1 {
			t.Errorf("%v is planned %d times", j, planned[j])
		}
	}
}

func TestOnlyRepeatedJobsSelectTests(t *testing.T) {
	for _, j := range newestJobs() {
		if !slices.Contains(j.flags(), "-tags=newest") {
			t.Errorf("%v has the flags %q", j, j.flags())
		}
	}
	for _, j := range []job{{".", rootPath + "/test/nodes"}, {newestModule, rootPath + "/" + newestModule}} {
		if j.flags() != nil {
			t.Errorf("%v has the flags %q", j, j.flags())
		}
	}
}
