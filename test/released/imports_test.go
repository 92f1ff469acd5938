package released_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// listImports returns a line for each public package: its name, and the other projects' modules that its build imports
// from the packages for which by is true. A release records them all. The check looks only at our own imports, since
// those of other modules depend on versions that the user chooses.
func listImports(packages map[string]listed, by func(importPath string) bool) (all []string) {
	for _, p := range packages {
		if p.DepOnly {
			continue
		}
		var needs []string
		for _, dep := range append([]string{p.ImportPath}, p.Deps...) {
			for _, imported := range packages[dep].Imports {
				if module := packages[imported].Module.Path; by(dep) && module != "" && !isOurs(module) {
					needs = append(needs, module)
				}
			}
		}
		all = append(all, strings.Join(append([]string{short(p.ImportPath)}, sortedSet(needs)...), " "))
	}
	return sortedSet(all)
}

// newImports returns the modules that a released package needs now, and that its users' go.sum may therefore lack.
func (e exceptions) newImports(released, present []string) []string {
	var facts []string
	for _, line := range present {
		now := strings.Fields(line)
		i := slices.IndexFunc(released, func(old string) bool { return strings.Fields(old)[0] == now[0] })
		if i < 0 {
			continue
		}
		for _, module := range without(now, strings.Fields(released[i])) {
			facts = append(facts, now[0]+" builds without "+module)
		}
	}
	return e.broken(facts, nil)
}

func TestImportsRejectBadInput(t *testing.T) {
	lua := listed{DepOnly: true}
	lua.Module.Path = "example.org/lua"
	present := listImports(map[string]listed{
		library + "/p":          {ImportPath: library + "/p", Deps: []string{library + "/internal/q", "example.org/lua/parse"}},
		library + "/internal/q": {DepOnly: true, Imports: []string{"time", "example.org/lua/parse"}},
		"example.org/lua/parse": lua,
	}, isOurs)
	require.Len(t, exceptions{}.newImports([]string{"p"}, present), 1)
	require.Empty(t, exceptions{"p builds without example.org/lua": waived}.newImports([]string{"p"}, present))
	require.Empty(t, exceptions{}.newImports([]string{"p example.org/lua example.org/dropped"}, present))
	require.Empty(t, exceptions{}.newImports([]string{"other"}, present), "a new package may import anything")
}
