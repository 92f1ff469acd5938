package mutant

import (
	"fmt"
	"regexp"
)

// A real server has no redis.mutant, so there a switched script keeps its guards.
var lua = language{comment: "--", reach: "redis.mutant and redis.mutant(%q, %q)", or: " or ", rewrite: rewriteLua}

// luaHook is the file that gives the scripts of in-memory nodes redis.mutant.
var luaHook = &file{name: "internal/memnode/switches.go", lines: []string{`package memnode

import (
	lua "github.com/yuin/gopher-lua"
	` + importPath + `
)

func init() {
	redisLibrary["mutant"] = func(m *machine) lua.LValue {
		return lua.LBool(mutant.Reach(mutant.Mutant(m.lua.CheckString(1)), m.lua.CheckString(2)))
	}
}`}}

// luaValues match a line as three parts, of which a mutant replaces the second.
var luaValues = []*regexp.Regexp{
	regexp.MustCompile(`^(\s*(?:else)?if )(.+?)( then\b.*)$`),
	regexp.MustCompile(`^(\s*(?:local )?\w+ = )(.+?)(\s*)$`),
}

func rewriteLua(f *file) error {
	for _, g := range f.guards {
		code := g.code
		for _, c := range g.changes {
			if g.standsAlone() {
				code = fmt.Sprintf("%sif %s then %s end ", code, c.isOff, c.code)
				continue
			}

			code = luaSwitch(code, c)
			if code == "" {
				return f.errorAt(g, "this line has no condition of an if and no assignment to one variable")
			}
		}
		f.lines[g.line-1] = code
	}
	return nil
}

// luaSwitch returns the line with the switch for c, or "" if it has no value to replace. The values stand in tables,
// because "and" and "or" cannot choose a false one.
func luaSwitch(line string, c change) string {
	for _, pattern := range luaValues {
		if part := pattern.FindStringSubmatch(line); part != nil {
			return fmt.Sprintf("%s(%s and {%s} or {%s})[1]%s", part[1], c.isOff, c.code, part[2], part[3])
		}
	}
	return ""
}
