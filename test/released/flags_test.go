package released_test

import (
	"cmp"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// grammar has the structs from which kong builds the command line, by name. The help does not show every default.
type grammar map[string]*ast.StructType

func (g grammar) add(t *testing.T, code string) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "", code, parser.SkipObjectResolution)
	require.NoError(t, err)
	for node := range ast.Preorder(file) {
		if spec, ok := node.(*ast.TypeSpec); ok {
			if fields, ok := spec.Type.(*ast.StructType); ok {
				g[spec.Name.Name] = fields
			}
		}
	}
}

var wordStart = regexp.MustCompile(`([a-z])([A-Z])`)

// facts returns a line for each fact about the command that a struct declares, and about its subcommands.
func (g grammar) facts(command, structName string) (all []string) {
	if g[structName] == nil {
		return nil
	}
	var required []string
	for _, field := range g.fields(structName) {
		text, _ := strconv.Unquote(field.Tag.Value)
		tag, kind := reflect.StructTag(text), strings.TrimLeft(types.ExprString(field.Type), "*")
		has := func(key string) bool { _, ok := tag.Lookup(key); return ok }
		name := cmp.Or(tag.Get("name"), strings.ToLower(wordStart.ReplaceAllString(field.Names[0].Name, "$1-$2")))
		subject := command + " --" + name
		switch {
		case has("cmd"):
			all = append(all, g.facts(command+" "+name, kind)...)
			continue
		case has("arg"):
			subject = command + " ARG"
		case has("required"):
			required = append(required, name)
		}
		all = append(all, subject+" defaults to "+strconv.Quote(tag.Get("default")))
		if has("short") {
			all = append(all, subject+" is also -"+tag.Get("short"))
		}
		for value := range strings.FieldsSeq(strings.ReplaceAll(tag.Get("enum"), ",", " ")) {
			all = append(all, subject+" accepts "+value)
		}
		switch {
		case kind == "bool":
			all = append(all, subject+" needs no value")
		case strings.HasPrefix(kind, "[]"):
			all = append(all, subject+" may be repeated")
		}
		if !strings.HasSuffix(kind, "string") && !has("arg") && name != "version" { // no text is invalid, so scenes test those variables
			all = append(all, subject+" reads REDLOCK_"+strings.ToUpper(strings.ReplaceAll(name, "-", "_")))
		}
	}
	return append(all, command+" requires ["+strings.Join(sortedSet(required), " ")+"]")
}

// fields returns the tagged fields of a struct, and of those that it embeds.
func (g grammar) fields(structName string) (all []*ast.Field) {
	if g[structName] == nil {
		return nil
	}
	for _, field := range g[structName].Fields.List {
		switch {
		case field.Names == nil, field.Tag != nil && strings.Contains(field.Tag.Value, `embed:""`):
			all = append(all, g.fields(types.ExprString(field.Type))...)
		case field.Tag != nil:
			all = append(all, field)
		}
	}
	return all
}

func listFlags(t *testing.T) []string {
	t.Helper()
	paths, err := filepath.Glob(absolute(t, *source, "internal/cli/*.go"))
	require.NoError(t, err)
	structs := make(grammar)
	for _, path := range paths {
		if !strings.HasSuffix(path, "_test.go") {
			structs.add(t, read(t, path))
		}
	}
	require.NotNil(t, structs["grammar"], "the root of the command line has moved: tell listFlags")
	return sortedSet(structs.facts("redlock", "grammar"))
}

var variableFact = regexp.MustCompile(`^redlock ?(.*) (--\S+) reads (\w+)$`)

func (g *gate) checkFlags(t *testing.T) {
	released := g.archive.facts(t, "flags.txt", g.tested...)
	report(t, g.except.broken(released, listFlags(t)))
	t.Run("variables", func(t *testing.T) {
		testmain.Long(t)
		sh := g.newShell(t)
		for _, fact := range released {
			if m := variableFact.FindStringSubmatch(fact); m != nil && g.except[fact] == "" {
				got := sh.run(t, m[3]+"=nonsense redlock "+cmp.Or(m[1], "check"))
				named := strings.Contains(got.stderr, m[3]) || strings.Contains(got.stderr, m[2])
				if got.code == 0 || !named {
					t.Errorf("released, and no longer true: %s. An invalid value gives %s", fact, got)
				}
			}
		}
	})
}

func TestFlagsRejectBadInput(t *testing.T) {
	const released = "package p; type root struct { Run run `cmd:\"\"` }; type run struct { more }\n" +
		"type more struct { MaxHold bool `default:\"a\" short:\"m\" enum:\"a,b\"` }"
	facts := func(code string) []string {
		structs := make(grammar)
		structs.add(t, code)
		return structs.facts("redlock", "root")
	}
	require.Contains(t, facts(released), "redlock run --max-hold reads REDLOCK_MAX_HOLD")
	require.Empty(t, exceptions{}.broken(facts(released), facts(strings.NewReplacer("more", "other", "a,b", "a,b,c").Replace(released))))
	for from, to := range map[string]string{
		"Run": "Exec", "MaxHold": "Limit", "bool": "int", `"a"`: `"b"`, `"m"`: `"n"`, "a,b": "a", "{ more": "{ New int `required:\"\"`; more",
	} {
		require.NotEmpty(t, exceptions{}.broken(facts(released), facts(strings.Replace(released, from, to, 1))), to)
	}
}
