package released_test

import (
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

var (
	source = flag.String("source", "../..", "the checkout to test or to freeze")
	only   = flag.String("only", "", "test the folder of this release alone, without exceptions: -source is that release")
	freeze = flag.String("freeze", "", "the name under which TestFreeze appends a release")
)

func TestMain(m *testing.M) { testmain.Run(m) }

func TestReleased(t *testing.T) {
	g := gate{archive: "testdata"}
	if *only == "" {
		g.known = append(g.archive.releases(t), next)
		g.tested, g.except = g.known, readExceptions(t)
	} else {
		all := g.archive.releases(t)
		require.Contains(t, all, *only)
		g.known, g.tested = all[:slices.Index(all, *only)+1], []string{*only}
	}
	g.build(t)
	together(t, map[string]func(*testing.T){
		"modules": g.checkModules, "flags": g.checkFlags, "promises": g.checkPromises, "commands": g.checkCommands, "data": g.checkData,
	})
}

// gate compares the checkout with an archive.
type gate struct {
	archive archive
	known   []string // the releases whose scenes and Go files are in use, oldest first
	tested  []string // those of them that are checked
	except  exceptions
	bin     string // the folder of the executables redlock and frozen
}

// build compiles the command, and the Go files of the known releases as one test binary.
func (g *gate) build(t *testing.T) {
	t.Helper()
	g.bin = t.TempDir()
	files := make(map[string]string)
	for _, release := range g.known {
		for _, path := range g.archive.glob(t, release, "*_test.go") {
			files[absolute(t, *source, "test", "frozen", release+"-"+filepath.Base(path))] = absolute(t, path)
		}
	}
	overlay, err := json.Marshal(map[string]map[string]string{"Replace": files})
	require.NoError(t, err)
	write(t, filepath.Join(g.bin, "overlay"), string(overlay))
	goCommand(t, *source, "build", "-ldflags=-s -w", "-o", g.bin, "./cmd/redlock")
	goCommand(t, *source, "test", "-ldflags=-s -w", "-c", "-vet=off", "-overlay", filepath.Join(g.bin, "overlay"),
		"-o", filepath.Join(g.bin, "frozen"), "./test/frozen")
}

// goCommand runs go with the flags under which the other tests have compiled the module: none for the root, whose
// executables also start much sooner without the race detector, and those of this test for a nested module.
func goCommand(t *testing.T, dir, verb string, args ...string) string {
	t.Helper()
	env := os.Environ()
	if absolute(t, dir) != absolute(t, *source) {
		env = append(env, testmain.BuildFlags())
	}
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), "go", append([]string{verb, "-buildvcs=false"}, args...)...)
	cmd.Dir, cmd.Env, cmd.Stderr = dir, env, &stderr
	out, err := cmd.Output()
	require.NoError(t, err, "go %s in %s:\n%s", verb, dir, &stderr)
	return string(out)
}

// together runs subtests side by side. They mostly wait, so t.Parallel's one for each core would be too few.
func together(t *testing.T, tests map[string]func(*testing.T)) {
	t.Helper()
	var all sync.WaitGroup
	slots := make(chan struct{}, 6)
	for name, test := range tests {
		slots <- struct{}{}
		all.Go(func() {
			defer func() { <-slots }()
			t.Run(name, test)
		})
	}
	all.Wait()
}

func report(t *testing.T, problems []string) {
	t.Helper()
	if len(problems) > 0 {
		t.Errorf("%s\nSee \"When it fails\" in test/released/README.md.", strings.Join(problems, "\n"))
	}
}

func absolute(t *testing.T, parts ...string) string {
	t.Helper()
	path, err := filepath.Abs(filepath.Join(parts...))
	require.NoError(t, err)
	return path
}

// read returns the text of a file, or "" if there is none. TestFrozenFilesAreUnchanged misses those that must exist.
func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if !os.IsNotExist(err) {
		require.NoError(t, err)
	}
	return string(text)
}

func write(t *testing.T, path, text string) {
	t.Helper()
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
	require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
}

// lines returns the lines of a text that are neither empty nor comments.
func lines(text string) []string {
	return slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool { return line == "" || line[0] == '#' })
}

func sortedSet(all []string) []string { return slices.Compact(slices.Sorted(slices.Values(all))) }

// without returns those of all that are not among others.
func without(all, others []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(s string) bool { return slices.Contains(others, s) })
}
