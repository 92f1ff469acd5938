package repo_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// This file checks the rules of CONTRIBUTING.md for which golangci-lint has no linter.

// source is one Go file under the rules.
type source struct {
	path string // relative to the repository, with slashes
	fset *token.FileSet
	file *ast.File
	bad  []string
}

// breaches parses a file and says where it breaks the rules.
func breaches(path string, text []byte) ([]string, error) {
	s := &source{path: path, fset: token.NewFileSet()}
	file, err := parser.ParseFile(s.fset, path, text, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	s.file = file
	if s.isTest() {
		s.sleeps()
	} else {
		s.locks()
	}
	return s.bad, nil
}

func (s *source) isTest() bool { return strings.HasSuffix(s.path, "_test.go") }

// under reports whether a folder of that name is on the way to the file.
func (s *source) under(dirs ...string) bool {
	way := strings.Split(s.path, "/")
	return slices.ContainsFunc(way[:len(way)-1], func(d string) bool { return slices.Contains(dirs, d) })
}

func (s *source) addf(at token.Pos, format string, args ...any) {
	s.bad = append(s.bad, fmt.Sprintf("%s:%d: ", s.path, s.fset.Position(at).Line)+fmt.Sprintf(format, args...))
}

// locks: who locks unlocks. A function that ends what its caller began deadlocks in the hands of another
// caller. Types that are locks themselves have both in methods of that name.
func (s *source) locks() {
	for _, d := range s.file.Decls {
		f, ok := d.(*ast.FuncDecl)
		if !ok || strings.HasSuffix(f.Name.Name, "ock") {
			continue
		}
		locks, unlocks, early := false, false, false
		ast.Inspect(f, func(n ast.Node) bool {
			if c, ok := n.(*ast.CallExpr); ok && len(c.Args) == 0 {
				if sel, ok := c.Fun.(*ast.SelectorExpr); ok {
					locks = locks || slices.Contains([]string{"Lock", "RLock", "TryLock"}, sel.Sel.Name)
					if slices.Contains([]string{"Unlock", "RUnlock"}, sel.Sel.Name) {
						unlocks = true
						early = early || !locks
					}
				}
			}
			return true
		})
		if locks != unlocks || early {
			s.addf(f.Pos(), "%s locks what it does not unlock, or the other way round: have it return what is to be done, and let its caller do that", f.Name.Name)
		}
	}
}

// imported is the name under which the file uses a package, or "".
func (s *source) imported(path, name string) string {
	for _, spec := range s.file.Imports {
		if p, _ := strconv.Unquote(spec.Path.Value); p == path {
			if spec.Name != nil {
				return spec.Name.Name
			}
			return name
		}
	}
	return ""
}

// sleeps: a test that waits for real time is slow on a fast machine and wrong on
// a slow one. In a synctest bubble time is virtual; containers and benchmarks have no other.
func (s *source) sleeps() {
	clock := s.imported("time", "time")
	if clock == "" || s.hasBubble() || s.under("chaos_test", "bench") {
		return
	}
	ast.Inspect(s.file, func(n ast.Node) bool {
		if sel, ok := n.(*ast.SelectorExpr); ok && sel.Sel.Name == "Sleep" {
			if x, ok := sel.X.(*ast.Ident); ok && x.Name == clock {
				s.addf(n.Pos(), "time.Sleep in a test: use testing/synctest, or wait for the event itself")
			}
		}
		return true
	})
}

// hasBubble reports whether the file uses synctest, or a fixture that opens a bubble.
func (s *source) hasBubble() (found bool) {
	ast.Inspect(s.file, func(n ast.Node) bool {
		if sel, ok := n.(*ast.SelectorExpr); ok {
			x, ok := sel.X.(*ast.Ident)
			found = found || ok && x.Name == "locktest" && slices.Contains([]string{"Scenario", "WakeWorld"}, sel.Sel.Name)
		}
		if name, ok := n.(*ast.Ident); ok {
			found = found || name.Name == "world" && s.under("lock")
		}
		return !found
	})
	return found || s.imported("testing/synctest", "synctest") != ""
}

func TestStyleRules(t *testing.T) {
	files := 0
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains([]string{".git", "bin", "testdata", "vendor"}, d.Name()):
			return filepath.SkipDir
		case d.IsDir() || !strings.HasSuffix(path, ".go"):
			return nil
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		files++
		bad, err := breaches(filepath.ToSlash(path), text)
		for _, b := range bad {
			t.Error(b)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if files < 10 {
		t.Errorf("only %d Go files seen: is this run in the root of the repository?", files)
	}
}

func TestStyleRulesRejectBadInput(t *testing.T) {
	const sleep = "import \"time\"\nfunc f() { time.Sleep(1) }\n"
	for name, c := range map[string]struct {
		path, text, want string // want is part of the only message; "" for none
	}{
		"who locks unlocks":    {"a.go", "package p\nfunc (t *t) f() { t.mu.Lock(); defer t.mu.Unlock() }\n", ""},
		"unlocks for a moment": {"a.go", "package p\nfunc (t *t) f() { t.mu.Unlock(); t.mu.Lock() }\n", "f locks what it does not unlock"},
		"another unlocks":      {"a.go", "package p\nfunc (t *t) f() { t.mu.Unlock() }\n", "f locks what it does not unlock"},
		"sleep":                {"a_test.go", "package p\n" + sleep, "time.Sleep"},
		"sleep, other name":    {"a_test.go", "package p\nimport t \"time\"\nfunc f() { t.Sleep(1) }\n", "time.Sleep"},
		"sleep in synctest":    {"a_test.go", "package p\nimport \"testing/synctest\"\n" + sleep, ""},
		"sleep in a scenario":  {"a_test.go", "package p\n" + sleep + "var _ = locktest.Scenario\n", ""},
		"sleep with a helper":  {"a_test.go", "package p\n" + sleep + "var _ = locktest.OverServers\n", "time.Sleep"},
		"sleep in chaos_test":  {"chaos_test/a_test.go", "package p\n" + sleep, ""},
		"sleep in no test":     {"a.go", "package p\n" + sleep, ""},
	} {
		t.Run(name, func(t *testing.T) {
			bad, err := breaches(c.path, []byte(c.text))
			switch {
			case err != nil:
				t.Fatal(err)
			case c.want == "" && len(bad) > 0, c.want != "" && len(bad) != 1:
				t.Errorf("breaches: %q, want %q", bad, c.want)
			case c.want != "" && !strings.Contains(bad[0], c.want):
				t.Errorf("breach: %s, want %s", bad[0], c.want)
			}
		})
	}
}
