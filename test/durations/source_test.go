package durations

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// These tests read the source, so that a new duration is not forgotten.

// outputs are the types whose durations the library only hands out.
const outputs = `redlock.AcquireEvent redlock.RenewEvent redlock.LostEvent redlock.ReleaseEvent redlock.Clock
	redlock.NodeReport redlock.SealReport redlock.Status redlock.NodeStatus redlock.JobStatus redlock.Run redlock.RunRecord
	redlock.DoneError redlock.QuorumError election.Leader`

// sources returns the text of the library's Go files, by their paths.
func sources(t *testing.T) map[string]string {
	t.Helper()
	root, all := os.DirFS("../.."), make(map[string]string)
	others := regexp.MustCompile(`^(\..+|bin|bench|chaos_test|examples|test|internal/(chaos|cli|testing))$`)
	require.NoError(t, fs.WalkDir(root, ".", func(path string, e fs.DirEntry, err error) error {
		switch {
		case err != nil:
		case e.IsDir() && others.MatchString(path):
			return fs.SkipDir
		case strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go"):
			var text []byte
			text, err = fs.ReadFile(root, path)
			all[path] = string(text)
		}
		return err
	}))
	return all
}

// exportedDurations returns the exported functions that take a duration, and the exported types that show one.
func exportedDurations(t *testing.T, source string) (names []string) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "", source, parser.SkipObjectResolution)
	require.NoError(t, err)
	ast.FileExports(file)
	add := func(name string, of ast.Expr) {
		if ast.IsExported(name) && strings.Contains(types.ExprString(of), "time.Duration") {
			names = append(names, file.Name.Name+"."+name)
		}
	}
	for n := range ast.Preorder(file) {
		switch n := n.(type) {
		case *ast.TypeSpec:
			add(n.Name.Name, n.Type)
		case *ast.FuncDecl:
			name := n.Name.Name
			if n.Recv != nil {
				name = strings.TrimPrefix(types.ExprString(n.Recv.List[0].Type), "*") + "." + name
			}
			add(name, &ast.FuncType{Params: n.Type.Params})
		}
	}
	return names
}

func TestEveryExportedDurationHasARow(t *testing.T) {
	listed := strings.Fields(outputs + " " + onAServer)
	for _, r := range table {
		if strings.Contains(r.of, ".") {
			listed = append(listed, strings.Fields(r.of)...)
		}
	}
	var found []string
	for path, text := range sources(t) {
		if !strings.Contains(path, "internal/") {
			found = append(found, exportedDurations(t, text)...)
		}
	}
	require.ElementsMatch(t, found, listed, "give a new duration a row in table, or list its type in outputs")
}

// conversion matches a number that is made a duration without a bound.
var conversion = regexp.MustCompile(`time\.Duration\(((?:[^()]|\([^()]*\))+)\) ?\* ?time\.\w+`)

func TestNumbersBecomeDurationsThroughTheBound(t *testing.T) {
	// Three times since 1970, which the bound would cut in 2069, and the offset of a time zone.
	exempt := []string{"num[3]", "ahead", "a.Reply.Facts.Time", "seconds"}
	for path, text := range sources(t) {
		for _, m := range conversion.FindAllStringSubmatch(text, -1) {
			if !slices.Contains(exempt, m[1]) {
				t.Errorf("%s: %s may overflow; use clock.Of", path, m[0])
			}
		}
	}
}

func TestSourceCheckRejectsBadInput(t *testing.T) {
	require.Regexp(t, conversion, "time.Duration(max(n, 0))*time.Second")
	require.Equal(t, []string{"p.Options", "p.Store.Keep"}, exportedDurations(t, `package p
		type Options struct{ Limit time.Duration }
		type Store struct{ limit time.Duration }
		func (*Store) Keep(d time.Duration)
		func (*Store) Left() time.Duration`))
}
