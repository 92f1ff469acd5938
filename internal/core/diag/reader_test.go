package diag

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEachReaderGetsItsOwnAdvice(t *testing.T) {
	require.Equal(t, "option", ForReader("option", "flag"))
	require.Equal(t, "option", Reader{}.Setting("option", "flag"))
	require.Equal(t, "WithUnsafeTestMode()", Reader{}.TestMode())
	require.Contains(t, ErrSilent.Error(), "WithNodeTimeout")
	require.Contains(t, Reader{Redsync: true}.Setting("option", "flag"), "option (use redsync.Over")
	require.Equal(t, "REDLOCK_UNSAFE_TEST_MODE=true", Reader{Redsync: true}.TestMode())

	AdviseCommand()
	t.Cleanup(func() { inCommand.Store(false) })
	require.Equal(t, "flag", ForReader("option", "flag"))
	require.Equal(t, "flag", Reader{}.Setting("option", "flag"))
	require.Equal(t, "--unsafe-test-mode", Reader{}.TestMode())
	require.Contains(t, ErrSilent.Error(), "--node-timeout")
}

func TestIsReadInTest_IsFalseOutsideATestBinary(t *testing.T) {
	require.True(t, IsReadInTest())
	inTestBinary = false
	t.Cleanup(func() { inTestBinary = true })
	require.False(t, IsReadInTest())
}

var (
	commandWords = regexp.MustCompile(`--[a-z]{2}|redlock (init|check|break|reset|reconfigure|run)\b`)
	goWords      = regexp.MustCompile(`\bWith[A-Z]|\bLocker\.[A-Z]|\b(Reseal|Reconfigure|UndoReconfigure|InitForce)\b`)
	otherTools   = regexp.MustCompile(`redlock acl|redis-cli|--tls|--pass\b`) // no Go does what acl does, and the flags are those of redis-cli
)

// misdirected returns the string literals below node that the wrong reader may get. forGo and forCommand say which
// readers the surrounding code writes for.
func misdirected(node ast.Node, forGo, forCommand bool) (texts []string) {
	ast.Inspect(node, func(n ast.Node) bool {
		if call, ok := n.(*ast.CallExpr); ok && choosesReader(call) {
			texts = append(texts, misdirected(call.Args[0], true, false)...)
			texts = append(texts, misdirected(call.Args[1], false, true)...)
			return false
		}
		lit, ok := n.(*ast.BasicLit)
		if !ok || lit.Kind != token.STRING {
			return true
		}
		namesCommand := commandWords.MatchString(lit.Value) && !otherTools.MatchString(lit.Value)
		if forGo && namesCommand || forCommand && goWords.MatchString(lit.Value) {
			texts = append(texts, lit.Value)
		}
		return true
	})
	return texts
}

func choosesReader(call *ast.CallExpr) bool {
	name, _ := call.Fun.(*ast.Ident)
	if method, ok := call.Fun.(*ast.SelectorExpr); ok {
		name = method.Sel
	}
	return name != nil && len(call.Args) == 2 && (name.Name == "ForReader" || name.Name == "Setting")
}

// Both readers get the messages of internal/core. Many of the root package's are about calls that the command never
// makes, so those may name Go.
func TestMessages_DoNotMixAdviceForGoAndForTheCommand(t *testing.T) {
	const root = "../../.."
	checked := 0
	for dir, forCommand := range map[string]bool{root: false, root + "/redsync": false, root + "/internal/core": true} {
		require.NoError(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
			if err == nil && entry.IsDir() && dir == root && path != root {
				return fs.SkipDir
			}
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
			require.NoError(t, err)
			checked++
			for _, text := range misdirected(file, true, forCommand) {
				t.Errorf("%s: choose the advice with diag.ForReader: %s", path, text)
			}
			return nil
		}))
	}
	require.Greater(t, checked, 100)
}

func TestMisdirectedRejectsBadInput(t *testing.T) {
	for source, want := range map[string]int{
		`f("use WithFair (--fair)")`:               1,
		`f("run redlock init", "call Reseal")`:     2,
		`diag.ForReader("--fair", "WithFair")`:     2,
		`diag.ForReader("WithFair", "--fair")`:     0,
		`r.Setting("WithFair", "--fair")`:          0,
		`f("see what redlock acl --cluster says")`: 0,
	} {
		expr, err := parser.ParseExpr(source)
		require.NoError(t, err)
		require.Len(t, misdirected(expr, true, true), want, source)
	}
}

func TestTimeout_NamesTheFlagEvenIfCreatedBeforeAdviseCommand(t *testing.T) {
	early := ExplainTimeout(os.ErrDeadlineExceeded)
	AdviseCommand()
	t.Cleanup(func() { inCommand.Store(false) })

	require.ErrorContains(t, early, "--node-timeout")
	require.ErrorIs(t, early, ErrSilent)
	require.ErrorIs(t, early, os.ErrDeadlineExceeded)
}
