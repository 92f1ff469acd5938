package instrument

import (
	"go/scanner"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func instrument(t *testing.T, text string) (string, error) {
	t.Helper()
	dir, out := t.TempDir(), t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "a.go"), []byte(text), 0o600))
	overlay, err := Packages([]string{dir}, out, "")
	if err != nil {
		return "", err
	}
	require.FileExists(t, overlay)
	instrumented, err := os.ReadFile(filepath.Join(out, "0_a.go"))
	require.NoError(t, err)
	return string(instrumented), nil
}

// Instrumenting replaces mutexes, channel operations, map order, random numbers and time.Now with those of package
// interleave. Comments stay, and lines keep their numbers.
func TestPackage(t *testing.T) {
	const text = `package a

import (
	"math/rand/v2"
	"sync"
	"time"
)

type s struct {
	mu sync.Mutex
	m  map[string]int
	c  chan int // <-c is left alone here
}

func (s *s) f(done <-chan struct{}) int {
	for range s.m {
		s.c <- rand.IntN(2)
	}
	go func() { close(s.c) }()
	select {
	case v, ok := <-s.c:
		_ = ok
		return v
	case s.c <- <-s.c:
	case <-done:
	}
	select {
	case <-time.After(time.Until(time.Now())):
	default:
	}
	return <-s.c
}

func (s *s) recordBacking() {}

func (s *s) readRecord() {}
`
	instrumented, err := instrument(t, text)
	require.NoError(t, err)
	for _, want := range []string{
		"package a; import interleave",
		"mu interleave.Mutex",
		"// <-c is left alone here",
		"range interleave.Sorted(s.m) {",
		"interleave.Put(s.c)(interleave.IntN(2))",
		"go func() { interleave.Stop(); interleave.Close(s.c) }()",
		"switch case0, case1, case2 := interleave.From(s.c), interleave.To(s.c)(interleave.Take(s.c)), interleave.From(done); interleave.Select(false, case0, case1, case2) {",
		"case 0: v, ok := case0.V, case0.OK;",
		"interleave.From(time.After(time.Until(interleave.Now()))); interleave.Select(true, case0) {",
		"return interleave.Take(s.c)",
		"recordBacking() { defer interleave.Observe(s);}",
		"readRecord() { defer interleave.Bracket(s)();}",
	} {
		require.Contains(t, instrumented, want)
	}
	was, _, _ := strings.Cut(text, "return <-s.c")
	is, _, _ := strings.Cut(instrumented, "return interleave.Take")
	require.Equal(t, strings.Count(was, "\n"), strings.Count(is, "\n"), "lines keep their numbers")
}

// What it does not know how to stop is an error, or the schedule would not have it.
func TestPackageRefuses(t *testing.T) {
	_, err := instrument(t, "package a\n\nfunc f(n int) { go f(n) }\n")
	require.ErrorContains(t, err, "function literal")

	_, err = instrument(t, "package a\n\nfunc f( {\n")
	require.ErrorAs(t, err, new(scanner.ErrorList))
}

// A map that is left in its random order makes two runs of one seed differ.
func TestPackages_SortAMapWhoseNameAnotherPackageUses(t *testing.T) {
	const withMap = "package a\n\ntype s struct{ members map[string]int }\n\nfunc (s s) f() {\n\tfor range s.members {\n\t}\n}\n"
	withSlice := strings.Replace(withMap, "map[string]int", "[]int", 1)
	mapFile, sliceFile := filepath.Join(t.TempDir(), "a.go"), filepath.Join(t.TempDir(), "a.go")
	require.NoError(t, os.WriteFile(mapFile, []byte(withMap), 0o600))
	require.NoError(t, os.WriteFile(sliceFile, []byte(withSlice), 0o600))

	overlay, err := Packages([]string{filepath.Dir(mapFile), filepath.Dir(sliceFile)}, t.TempDir(), "")
	require.NoError(t, err)
	rewritten, err := readOverlay(overlay)
	require.NoError(t, err)

	for file, loop := range map[string]string{mapFile: "range interleave.Sorted(s.members) {", sliceFile: "range s.members {"} {
		text, err := os.ReadFile(rewritten[file])
		require.NoError(t, err)
		require.Contains(t, string(text), loop)
	}
}
