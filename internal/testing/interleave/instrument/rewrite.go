package instrument

import (
	"cmp"
	"errors"
	"fmt"
	"go/ast"
	"go/token"
	"path"
	"slices"
	"strconv"
	"strings"
)

// rewriter rewrites one file. It changes the text in place, so that lines keep their numbers.
type rewriter struct {
	base   token.Pos
	source []byte
	names  map[string]map[string]string // what is swapped, by the name of its package here
	maps   map[string]bool              // see mapFields
	errs   []error
}

// edit puts a text in the place of another.
type edit struct {
	from, to token.Pos
	text     string
}

// types are those of swapped that are types.
var types = []string{"Mutex", "Once", "Pool", "WaitGroup"}

// file is the whole file, rewritten.
func (w *rewriter) file(f *ast.File) (string, error) {
	var used strings.Builder // an import may have no other use left
	for _, i := range f.Imports {
		from, err := strconv.Unquote(i.Path.Value)
		if err != nil {
			return "", err
		}
		swaps := swapped[from]
		if swaps == nil {
			continue
		}
		name := path.Base(strings.TrimSuffix(from, "/v2"))
		w.names[name] = swaps
		for what := range swaps {
			switch {
			case slices.Contains(types, what):
				fmt.Fprintf(&used, "var _ %s.%s\n", name, what)
			case what == "N": // has a type parameter
				fmt.Fprintf(&used, "var _ = %s.N[int]\n", name)
			default:
				fmt.Fprintf(&used, "var _ = %s.%s\n", name, what)
			}
		}
	}
	text := w.text(f, f.FileStart, f.FileEnd, edit{f.Name.End(), f.Name.End(), "; import interleave " + strconv.Quote(with)})
	return text + "\nvar _ = interleave.Stop\n" + used.String(), errors.Join(w.errs...)
}

// text is the source from one place to another, with what is to be changed in n.
func (w *rewriter) text(n ast.Node, from, to token.Pos, more ...edit) string {
	edits := append(w.edits(n), more...)
	slices.SortStableFunc(edits, func(a, b edit) int { return cmp.Compare(a.from, b.from) })
	var out strings.Builder
	for _, e := range edits {
		out.Write(w.source[from-w.base : e.from-w.base])
		out.WriteString(e.text)
		from = e.to
	}
	out.Write(w.source[from-w.base : to-w.base])
	return out.String()
}

func (w *rewriter) of(n ast.Node) string { return w.text(n, n.Pos(), n.End()) }

// edits finds what is to be changed in n.
func (w *rewriter) edits(n ast.Node) (all []edit) {
	done := make(map[ast.Node]bool)
	put := func(n ast.Node, text string) { all = append(all, edit{n.Pos(), n.End(), text}) }
	ast.Inspect(n, func(n ast.Node) bool {
		if n == nil || done[n] {
			return false
		}
		switch n := n.(type) {
		case *ast.SelectorExpr:
			if x, ok := n.X.(*ast.Ident); ok && w.names[x.Name][n.Sel.Name] != "" {
				put(n, "interleave."+w.names[x.Name][n.Sel.Name])
				return false
			}
		case *ast.UnaryExpr:
			if n.Op == token.ARROW {
				put(n, "interleave.Take("+w.of(n.X)+")")
				return false
			}
		case *ast.SendStmt:
			put(n, "interleave.Put("+w.of(n.Chan)+")("+w.of(n.Value)+")")
			return false
		case *ast.CallExpr:
			if f, ok := n.Fun.(*ast.Ident); ok && f.Name == "close" {
				put(f, "interleave.Close")
			}
		case *ast.FuncDecl:
			if n.Recv != nil && n.Name.Name == bracketed {
				all = append(all, edit{n.Body.Lbrace + 1, n.Body.Lbrace + 1, " defer interleave.Bracket(" + n.Recv.List[0].Names[0].Name + ")();"})
			}
			if n.Recv != nil && n.Name.Name == observed {
				all = append(all, edit{n.Body.Lbrace + 1, n.Body.Lbrace + 1, " defer interleave.Observe(" + n.Recv.List[0].Names[0].Name + ");"})
			}
		case *ast.GoStmt:
			all = append(all, w.start(n, done)...)
		case *ast.RangeStmt:
			if x, ok := n.X.(*ast.SelectorExpr); ok && w.maps[x.Sel.Name] {
				put(x, "interleave.Sorted("+w.of(x)+")")
				done[x] = true
			}
		case *ast.SelectStmt:
			all = append(all, w.choice(n, done)...)
		}
		return true
	})
	return all
}

// start lets a new goroutine stop before it does anything.
func (w *rewriter) start(s *ast.GoStmt, done map[ast.Node]bool) []edit {
	if f, ok := s.Call.Fun.(*ast.FuncLit); ok {
		return []edit{{f.Body.Lbrace + 1, f.Body.Lbrace + 1, " interleave.Stop();"}}
	}
	done[s.Call] = true
	if len(s.Call.Args) > 0 {
		w.errs = append(w.errs, fmt.Errorf("at byte %d: a go statement with arguments has to begin a function literal", s.Pos()-w.base))
		return nil
	}
	return []edit{{s.Call.Pos(), s.Call.End(), "func(f func()) { interleave.Stop(); f() }(" + w.of(s.Call.Fun) + ")"}}
}

// choice makes a switch of a select:
//
//	switch r0, r1 := interleave.From(a), interleave.To(b)(c); interleave.Select(false, r0, r1) {
//	case 0: v := r0.V
func (w *rewriter) choice(s *ast.SelectStmt, done map[ast.Node]bool) (all []edit) {
	var names, cases []string
	hasDefault := false
	for _, c := range s.Body.List {
		clause, _ := c.(*ast.CommClause)
		if clause.Comm == nil {
			hasDefault = true
			continue
		}
		done[clause.Comm] = true
		i := len(names)
		name, then := fmt.Sprint("case", i), ""
		recv := func(x ast.Expr) string {
			u, _ := ast.Unparen(x).(*ast.UnaryExpr)
			return "interleave.From(" + w.of(u.X) + ")"
		}
		switch comm := clause.Comm.(type) {
		case *ast.SendStmt:
			cases = append(cases, "interleave.To("+w.of(comm.Chan)+")("+w.of(comm.Value)+")")
		case *ast.ExprStmt:
			cases = append(cases, recv(comm.X))
		case *ast.AssignStmt:
			cases = append(cases, recv(comm.Rhs[0]))
			then = " " + w.of(comm.Lhs[0])
			values := " " + comm.Tok.String() + " " + name + ".V"
			if len(comm.Lhs) == 2 {
				then += ", " + w.of(comm.Lhs[1])
				values += ", " + name + ".OK"
			}
			then += values + ";"
		}
		names = append(names, name)
		label := fmt.Sprintf("case %d:", i)
		if i == len(s.Body.List)-1 && !hasDefault {
			label = "default:" // a function may end with a select, and with a switch that has one
		}
		all = append(all, edit{clause.Case, clause.Colon + 1, label + then})
	}
	head := fmt.Sprintf("switch interleave.Select(%v)", hasDefault)
	if len(names) > 0 {
		head = fmt.Sprintf("switch %s := %s; interleave.Select(%v, %s)",
			strings.Join(names, ", "), strings.Join(cases, ", "), hasDefault, strings.Join(names, ", "))
	}
	return append(all, edit{s.Select, s.Select + token.Pos(len("select")), head})
}
