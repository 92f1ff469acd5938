package main

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// findModules finds each directory with a go.mod, however deep, except under .git and testdata.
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

// make lint goes where the tests do.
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

func readSource(t *testing.T, lines ...string) (*testPackage, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "a_test.go")
	if err := os.WriteFile(path, []byte("package a\n"+strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	p := &testPackage{tests: make(map[string]kind), mentions: make(mentions)}
	return p, p.readTests(path)
}

func TestADirectiveMarksTheNextTest(t *testing.T) {
	p, err := readSource(t,
		"func TestMain(m *testing.M) {}",
		"//gotest:compute", "func TestA(t *testing.T) {}",
		"func TestB_c(t *testing.T) {}",
		"//gotest:campaign", "func TestD(t *testing.T) {}",
		"func Example() {}", "func FuzzE(f *testing.F) {}", "func helper() {}")
	want := map[string]kind{"TestA": compute, "TestB_c": ordinary, "TestD": campaign, "Example": ordinary, "FuzzE": ordinary}
	if err != nil || !maps.Equal(p.tests, want) {
		t.Errorf("%v, %v, want %v", p.tests, err, want)
	}
}

func TestDirectivesRejectBadInput(t *testing.T) {
	for _, lines := range [][]string{
		{"//gotest:computes", "func TestA(t *testing.T) {}"},
		{"//gotest:", "func TestA(t *testing.T) {}"},
		{"//gotest:compute", "func helper() {}"},
		{"//gotest:compute", "", "func TestA(t *testing.T) {}"},
		{"//gotest:compute"},
	} {
		if _, err := readSource(t, lines...); err == nil || !strings.Contains(err.Error(), "a_test.go:2: ") {
			t.Errorf("%q: %v", lines, err)
		}
	}
}
