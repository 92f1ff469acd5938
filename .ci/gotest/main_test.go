package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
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

func TestLongJobsArePackagesWithTheSlowestFirst(t *testing.T) {
	t.Chdir("../..")
	const root = "github.com/redlock-go/redlock"
	modules := []string{".", "bench", slowestModule}
	left := map[string]bool{root + "/test/lock": true, root + "/test/nodes": true, root + "/chaos_test": true}
	for name, c := range map[string]struct {
		left  map[string]bool
		short bool
		want  []job
	}{
		"long":           {left, false, []job{{slowestModule, []string{root + "/chaos_test"}}, {".", []string{root + "/test/lock"}}, {".", []string{root + "/test/nodes"}}}},
		"short":          {nil, true, []job{{".", []string{"./..."}}, {"bench", []string{"./..."}}, {slowestModule, []string{"./..."}}}},
		"short and left": {left, true, []job{{".", []string{root + "/test/lock", root + "/test/nodes"}}, {slowestModule, []string{root + "/chaos_test"}}}},
	} {
		if got, err := planJobs(modules, c.left, c.short); err != nil || !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: jobs %v, %v, want %v", name, got, err, c.want)
		}
	}
}
