package released_test

import (
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// listAPI returns a line for each fact about a module's exported names on which a program can rely.
func listAPI(t *testing.T, packages map[string]listed) []string {
	t.Helper()
	compiled := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(packages[path].Export) })
	names := make(aliases)
	var own []*types.Package
	for _, path := range slices.Sorted(maps.Keys(packages)) {
		if isPublic(path) {
			pkg, err := compiled.Import(path)
			require.NoError(t, err)
			names.add(pkg)
			if !packages[path].DepOnly {
				own = append(own, pkg)
			}
		}
	}
	return names.facts(own...)
}

// aliases has the public names of hidden types, so that a type may move to an internal package and leave an alias.
type aliases map[types.Object]string

func qualified(o types.Object) string { return short(o.Pkg().Path()) + "." + o.Name() }

func (a aliases) add(pkg *types.Package) {
	for _, name := range pkg.Scope().Names() {
		if o, ok := pkg.Scope().Lookup(name).(*types.TypeName); ok && o.Exported() {
			if named, ok := types.Unalias(o.Type()).(*types.Named); ok && a[named.Obj()] == "" {
				a[named.Obj()] = qualified(o)
			}
		}
	}
}

func (a aliases) facts(packages ...*types.Package) (all []string) {
	for _, pkg := range packages {
		for _, name := range pkg.Scope().Names() {
			if !token.IsExported(name) {
				continue
			}
			switch o := pkg.Scope().Lookup(name).(type) {
			case *types.Const:
				all = append(all, qualified(o)+" const "+a.spell(o.Type())+" = "+o.Val().ExactString())
			case *types.Var:
				all = append(all, qualified(o)+" var "+a.spell(o.Type()))
			case *types.Func:
				all = append(all, qualified(o)+" "+a.spell(o.Type()))
			case *types.TypeName:
				all = append(all, a.typeFacts(qualified(o), types.Unalias(o.Type()))...)
			}
		}
	}
	return sortedSet(all)
}

func (a aliases) typeFacts(name string, t types.Type) (all []string) {
	if types.Comparable(t) {
		all = append(all, name+" is comparable")
	}
	kind := name + " type"
	if named, ok := t.(*types.Named); ok {
		kind += a.constraints(named.TypeParams())
	}
	switch u := t.Underlying().(type) {
	case *types.Struct:
		all = append(all, kind+" struct")
		for i := range u.NumFields() {
			if f := u.Field(i); f.Exported() {
				all = append(all, strings.TrimSpace(name+"."+f.Name()+" field "+a.spell(f.Type())+" "+u.Tag(i)))
			}
		}
	case *types.Interface:
		all = append(all, kind+" interface")
		var methods []string
		for m := range u.Methods() {
			methods = append(methods, m.Name())
		}
		if !slices.ContainsFunc(methods, func(m string) bool { return !token.IsExported(m) }) {
			all = append(all, fmt.Sprint(name, " requires only ", methods)) // one more would break a user's implementation
		}
	default:
		all = append(all, kind+" "+a.spell(u))
	}
	for _, receiver := range []types.Type{t, types.NewPointer(t)} {
		for m := range types.NewMethodSet(receiver).Methods() {
			if m.Obj().Exported() {
				all = append(all, name+"."+m.Obj().Name()+" "+a.spell(m.Type()))
				if receiver == t && !types.IsInterface(t) {
					all = append(all, name+"."+m.Obj().Name()+" needs no pointer")
				}
			}
		}
	}
	return append(all, a.sealedInterfaces(name, t)...)
}

// sealedInterfaces says which interfaces with hidden methods a type implements, as a LockOption is an Option.
func (a aliases) sealedInterfaces(name string, t types.Type) (all []string) {
	for o, other := range a {
		i, ok := o.Type().Underlying().(*types.Interface)
		if !ok || other == name || !types.Implements(t, i) {
			continue
		}
		if slices.ContainsFunc(slices.Collect(i.Methods()), func(m *types.Func) bool { return !m.Exported() }) {
			all = append(all, name+" implements "+other)
		}
	}
	return all
}

// spell writes a type without the names that may change: those of parameters and of hidden types.
func (a aliases) spell(t types.Type) string {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		text := a.name(t.Obj())
		for arg := range t.TypeArgs().Types() {
			text += "[" + a.spell(arg) + "]"
		}
		return text
	case *types.TypeParam:
		return fmt.Sprint("T", t.Index())
	case *types.Pointer:
		return "*" + a.spell(t.Elem())
	case *types.Slice:
		return "[]" + a.spell(t.Elem())
	case *types.Map:
		return "map[" + a.spell(t.Key()) + "]" + a.spell(t.Elem())
	case *types.Signature:
		return "func" + a.constraints(t.TypeParams()) + a.tuple(t.Params(), t.Variadic()) + strings.TrimSuffix(" "+a.tuple(t.Results(), false), " ()")
	default:
		return strings.ReplaceAll(t.String(), "interface{}", "any")
	}
}

func (a aliases) name(o types.Object) string {
	switch {
	case o.Pkg() == nil:
		return o.Name()
	case !isOurs(o.Pkg().Path()), isPublic(o.Pkg().Path()) && o.Exported():
		return qualified(o)
	case a[o] != "":
		return a[o]
	}
	return "hidden"
}

func (a aliases) constraints(list *types.TypeParamList) string {
	var text strings.Builder
	for p := range list.TypeParams() {
		text.WriteString("[" + a.spell(p.Constraint()) + "]")
	}
	return text.String()
}

func (a aliases) tuple(list *types.Tuple, variadic bool) string {
	var all []string
	for v := range list.Variables() {
		all = append(all, a.spell(v.Type()))
	}
	if variadic {
		all[len(all)-1] = "..." + strings.TrimPrefix(all[len(all)-1], "[]")
	}
	return "(" + strings.Join(all, ", ") + ")"
}

func TestAPIRejectsBadInput(t *testing.T) {
	facts := func(code string) []string {
		set := token.NewFileSet()
		file, err := parser.ParseFile(set, "", "package p; "+code, 0)
		require.NoError(t, err)
		pkg, err := new(types.Config).Check(library+"/p", set, []*ast.File{file}, nil)
		require.NoError(t, err)
		names := make(aliases)
		names.add(pkg)
		return names.facts(pkg)
	}
	for _, c := range []struct{ released, kept, broken string }{
		{"func F(a int) {}", "func F(b int) {}; func G() {}", "func F(a int, b ...int) {}"},
		{"func F(...int) {}", "func F(a ...int) {}", "func F([]int) {}"},
		{"func F[A any](A) {}", "func F[B interface{}](B) {}", "func F[A comparable](A) {}"},
		{"const C = 1", "const C = 2 - 1", "const C = 2"},
		{"var V func()", "var V = func() {}", "func V() {}"},
		{"type T struct{ a int }", "type T struct{ b *[]int }", "type T struct{ a []int }"},
		{"type T struct{ A int }", "type T struct{ A, B int }", "type T struct{ A int `json:\"b\"` }"},
		{"type T int; var V T", "type t int; type T = t; var V t", "type T uint; var V T"},
		{"type T int; func (T) M() {}", "type T int; func (t T) M() {}", "type T int; func (*T) M() {}"},
		{"type T int; func (*T) M() {}", "type T int; func (T) M() {}", "type T int"},
		{"type I interface{ M() }", "type I interface{ j }; type j interface{ M() }", "type I interface{ M(); N() }"},
		{"type I interface{ M(); m() }", "type I interface{ M(); N(); n() }", "type I interface{ m() }"},
		{"type I interface{ m() }; type J I", "type I interface{ n() }; type J I", "type I interface{ m() }; type J interface{ n() }"},
	} {
		require.Empty(t, exceptions{}.broken(facts(c.released), facts(c.kept)), c.kept)
		require.NotEmpty(t, exceptions{}.broken(facts(c.released), facts(c.broken)), c.broken)
	}
}
