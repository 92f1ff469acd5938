package released_test

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

const checkout = "../.."

func TestMain(m *testing.M) { testmain.Run(m) }

// binaries is a folder with the executables redlock and frozen.
type binaries string

// build compiles the command, and a package of testdata as the test binary frozen.
func build(t *testing.T, pkg string) binaries {
	t.Helper()
	watchSources(t)
	bin := t.TempDir()
	goCommand(t, checkout, "build", "-ldflags=-s -w", "-o", bin, "./cmd/redlock")
	goCommand(t, ".", "test", "-ldflags=-s -w", "-c", "-vet=off", "-o", filepath.Join(bin, "frozen"), "./"+testdata.path(pkg))
	return binaries(bin)
}

// watchSources makes go test drop a cached result when any source changes. It knows only of the folders that the test reads
// itself, and not of those that the test's go command reads.
func watchSources(t *testing.T) {
	t.Helper()
	filesIn(t, checkout)
}

// filesIn returns the files below dir, relative to dir, without those in hidden folders at its top.
func filesIn(t *testing.T, dir string) (files []string) {
	t.Helper()
	require.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(file string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil, file == ".":
		case !entry.IsDir():
			files = append(files, file)
		case file[0] == '.':
			return fs.SkipDir
		}
		return err
	}))
	return files
}

// goCommand runs go with the flags under which the other tests have compiled the module: none for the root, whose
// executables also start much sooner without the race detector, and those of this test for a nested module.
func goCommand(t *testing.T, dir, verb string, args ...string) string {
	t.Helper()
	env := os.Environ()
	if dir != checkout && read(t, filepath.Join(dir, "go.mod")) != "" {
		env = append(env, testmain.BuildFlags())
	}
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), "go", append([]string{verb, "-buildvcs=false"}, args...)...)
	cmd.Dir, cmd.Env, cmd.Stderr = dir, env, &stderr
	out, err := cmd.Output()
	require.NoError(t, err, "go %s in %s:\n%s%s", verb, dir, out, &stderr)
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

// missing returns a problem for each released fact that is not present.
func missing(released, present []string) (problems []string) {
	for _, fact := range without(released, present) {
		problems = append(problems, "released, and no longer true: "+fact)
	}
	return problems
}

func matches(pattern *regexp.Regexp, text string) (all []string) {
	for _, m := range pattern.FindAllStringSubmatch(text, -1) {
		all = append(all, m[1])
	}
	return all
}

func absolute(t *testing.T, parts ...string) string {
	t.Helper()
	path, err := filepath.Abs(filepath.Join(parts...))
	require.NoError(t, err)
	return path
}

// read returns the text of a file, or "" if there is none.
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
