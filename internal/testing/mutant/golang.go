package mutant

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
)

const importPath = `"github.com/redlock-go/redlock/internal/testing/mutant"`

var golang = language{comment: "//", reach: "mutant.Reach(%q, %q)", or: " || ", rewrite: rewriteGo}

func rewriteGo(f *file) error {
	set := token.NewFileSet()
	tree, err := parser.ParseFile(set, f.name, f.source, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	for _, g := range f.guards {
		if g.standsAlone() {
			f.lines[g.line-1] = g.code + goInsertions(g)
			continue
		}
		target := lastOnLine(set, tree, g)
		if target == nil {
			return f.errorAt(g, "this line has no whole expression to replace, or no whole statement to skip")
		}
		from, to := set.Position(target.Pos()).Column-1, set.Position(target.End()).Column-1
		code := g.code[from:to]
		for _, c := range g.changes {
			code = goSwitch(code, c)
		}
		f.lines[g.line-1] = g.code[:from] + code + g.code[to:]
	}
	if len(f.sites) > 0 {
		f.lines[set.Position(tree.Package).Line-1] = "package " + tree.Name.Name + "; import " + importPath
	}
	return nil
}

func goInsertions(g guard) (code string) {
	for _, c := range g.changes {
		if c.isDeclaration() {
			return c.code
		}
		code = fmt.Sprintf("%sif %s { %s };", code, c.isOff, c.code)
	}
	return code
}

// goSwitch returns code with the switch for c. A switch to true or false is reached only if it changes the result.
func goSwitch(code string, c change) string {
	switch c.code {
	case "skip":
		return fmt.Sprintf("if !%s { %s }", c.isOff, code)
	case "true":
		return fmt.Sprintf("((%s) || %s)", code, c.isOff)
	case "false":
		return fmt.Sprintf("((%s) && !%s)", code, c.isOff)
	}
	return fmt.Sprintf("mutant.Pick(%s, %s, %s)", c.isOff, code, c.code)
}

// lastOnLine returns the last of the outermost nodes that lie wholly on the guard's line and that it can change.
func lastOnLine(set *token.FileSet, tree *ast.File, g guard) (last ast.Node) {
	ast.Inspect(tree, func(n ast.Node) bool {
		if n == nil {
			return false
		}
		onLine := set.Position(n.Pos()).Line == g.line && set.Position(n.End()).Line == g.line
		if onLine && g.changes[0].appliesTo(n) {
			last = n
			return false
		}
		return true
	})
	return last
}

func (c change) appliesTo(n ast.Node) bool {
	switch n.(type) {
	case *ast.KeyValueExpr: // only its value is an expression
		return false
	case ast.Expr:
		return c.code != "skip"
	case ast.Stmt:
		return c.code == "skip"
	}
	return false
}
