package repo_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/scanner"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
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

	s.checkLengths(text)
	if !s.isTest() {
		s.locks()
		s.checkDriverBorder()
		s.checkPhase()
		s.checkHeaders()
	}
	return s.bad, nil
}

func (s *source) isTest() bool { return strings.HasSuffix(s.path, "_test.go") }

func (s *source) addf(at token.Pos, format string, args ...any) {
	s.bad = append(s.bad, fmt.Sprintf("%s:%d: ", s.path, s.fset.Position(at).Line)+fmt.Sprintf(format, args...))
}

// The limits count only lines of code, so that nobody drops a paragraph or a reason to meet them.
const (
	maxFunctionLines = 80
	maxFileLines     = 600
	maxTestFileLines = 800
)

// checkLengths limits the file and the bodies of its functions.
func (s *source) checkLengths(text []byte) {
	code := linesWithCode(text)

	limit := maxFileLines
	if s.isTest() {
		limit = maxTestFileLines
	}
	if len(code) > limit {
		s.addf(s.file.Pos(), "the file has %d lines of code, and may have %d: give one of its subjects a new file", len(code), limit)
	}

	for _, d := range s.file.Decls {
		f, ok := d.(*ast.FuncDecl)
		if !ok {
			continue
		}

		length := 0
		for line := s.fset.Position(f.Pos()).Line + 1; line < s.fset.Position(f.End()).Line; line++ {
			if code[line] {
				length++
			}
		}
		if length > maxFunctionLines {
			s.addf(f.Pos(), "%s has %d lines of code, and may have %d: make a function of one of its steps", f.Name.Name, length, maxFunctionLines)
		}
	}
}

// linesWithCode returns the numbers of the lines that have more than space and comments.
func linesWithCode(text []byte) map[int]bool {
	file := token.NewFileSet().AddFile("", -1, len(text))
	var tokens scanner.Scanner
	tokens.Init(file, text, nil, 0)

	code := make(map[int]bool)
	for {
		at, kind, literal := tokens.Scan()
		if kind == token.EOF {
			return code
		}
		if kind == token.SEMICOLON {
			continue // the scanner inserts these, with a line feed as their text
		}

		// A raw string may span lines.
		for i := range strings.Count(literal, "\n") + 1 {
			code[file.Line(at)+i] = true
		}
	}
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

// driverFiles matches the files of the root that may take a leaseDriver's mutex and read its state.
var driverFiles = regexp.MustCompile(`^(redlock|acquire_attempt\w*|acquire_splitvote|lease_\w+)\.go$`)

// checkDriverBorder keeps the code that a leaseDriver's mutex guards in driverFiles, so that whoever changes how a lease ends has
// to read only those. The compiler keeps no border inside a package.
func (s *source) checkDriverBorder() {
	if strings.Contains(s.path, "/") || driverFiles.MatchString(s.path) {
		return
	}
	for _, d := range s.file.Decls {
		self, selfType := receiverOf(d)
		hasOwnMutex := selfType != "leaseDriver" && selfType != "attempt"
		ast.Inspect(d, func(n ast.Node) bool {
			sel, ok := n.(*ast.SelectorExpr)
			if !ok {
				return true
			}
			name := sel.Sel.Name
			isOwnField := hasOwnMutex && types.ExprString(sel.X) == self
			isOthersMutex := name == "mu" && !isOwnField
			if isOthersMutex || name == "state" || name == "driver" {
				s.addf(sel.Pos(), "%s crosses the border of the leaseDriver: give attempt or hold a method for it", types.ExprString(sel))
			}
			return true
		})
	}
}

// checkPhase leaves the phases of a lease to the state machine, which the search drives too.
func (s *source) checkPhase() {
	if strings.Contains(s.path, "/") {
		return
	}
	ast.Inspect(s.file, func(n ast.Node) bool {
		if assignment, ok := n.(*ast.AssignStmt); ok && slices.ContainsFunc(assignment.Lhs, isPhase) {
			s.addf(n.Pos(), "the root assigns a Phase: give protocol.State a step function for it")
		}
		return true
	})
}

func isPhase(e ast.Expr) bool { return strings.HasSuffix(types.ExprString(e), ".Phase") }

// checkHeaders keeps changes out of if and switch headers, where a reader looks only for what is tested. It cannot see
// what a call in a declaration or a condition changes.
func (s *source) checkHeaders() {
	ast.Inspect(s.file, func(n ast.Node) bool {
		var header ast.Stmt
		switch n := n.(type) {
		case *ast.IfStmt:
			header = n.Init
		case *ast.SwitchStmt:
			header = n.Init
		}
		assignment, ok := header.(*ast.AssignStmt)
		declares := ok && assignment.Tok == token.DEFINE
		if header != nil && !declares {
			s.addf(header.Pos(), "this header changes something: give that a line of its own")
		}
		return true
	})
}

// receiverOf returns the name and the type of a method's receiver, or "" for any other declaration.
func receiverOf(d ast.Decl) (name, ofType string) {
	f, ok := d.(*ast.FuncDecl)
	if !ok || f.Recv == nil || len(f.Recv.List[0].Names) == 0 {
		return "", ""
	}
	return f.Recv.List[0].Names[0].Name, strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*")
}

// No Go file of the repository, outside testdata, bin and vendor, breaks a rule that breaches checks.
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
	function := func(lines int, line string) string {
		return "package p\nfunc f() {\n" + strings.Repeat(line, lines) + "}\n"
	}
	file := func(lines int) string { return "package p\n" + strings.Repeat("\n// Why.\nvar _ int\n", lines-1) }

	for name, c := range map[string]struct {
		path, text, want string // want is part of the only message; "" for none
	}{
		"who locks unlocks":    {"a.go", "package p\nfunc (t *t) f() { t.mu.Lock(); defer t.mu.Unlock() }\n", ""},
		"unlocks for a moment": {"a.go", "package p\nfunc (t *t) f() { t.mu.Unlock(); t.mu.Lock() }\n", "f locks what it does not unlock"},
		"another unlocks":      {"a.go", "package p\nfunc (t *t) f() { t.mu.Unlock() }\n", "f locks what it does not unlock"},

		"a hold reads the state":            {"lease_hold.go", "package p\nfunc (h *hold) f() { _ = h.driver.state }\n", ""},
		"another package has a state":       {"a/a.go", "package p\nfunc (v *v) f() { _ = v.state }\n", ""},
		"a request reads the state":         {"wait.go", "package p\nfunc (r *request) f() { _ = r.last.state }\n", "r.last.state crosses"},
		"a Lease reaches its leaseDriver":   {"lease.go", "package p\nfunc (le *Lease) f() { le.hold.driver.f() }\n", "le.hold.driver crosses"},
		"a Locker takes the mutex":          {"locker_shutdown.go", "package p\nfunc (l *Locker) f(o *leaseDriver) { g(&o.mu) }\n", "o.mu crosses"},
		"a leaseDriver's method in another": {"ticket.go", "package p\nfunc (o *leaseDriver) f() { g(&o.mu) }\n", "o.mu crosses"},
		"the root assigns a phase":          {"lease_release.go", "package p\nfunc f() { n, s.Phase = 1, 2 }\n", "assigns a Phase"},

		"the longest function":  {"a.go", function(80, "\n// Why.\ng()\n"), ""},
		"too long a function":   {"a_test.go", function(81, "g() // why\n"), "f has 81 lines"},
		"raw strings are code":  {"a.go", function(27, "g(`\n// text\n`)\n"), "f has 81 lines"},
		"the longest file":      {"a.go", file(600), ""},
		"too long a file":       {"a.go", file(601), "file has 601 lines"},
		"the longest test file": {"a_test.go", file(800), ""},
		"too long a test file":  {"a_test.go", file(801), "file has 801 lines"},

		"a header declares":     {"internal/core/node/a.go", "package p\nfunc f() { if n := p.n; n > 0 {} }\n", ""},
		"a header assigns":      {"internal/core/node/a.go", "package p\nfunc f() { if p.n = 1; ok {} }\n", "header changes"},
		"a header makes a call": {"a.go", "package p\nfunc f() { switch l.remove(); {} }\n", "header changes"},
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
