package mutant

import (
	"fmt"
	"regexp"
	"strings"
)

// language is what differs between the comments and switches of Go and Lua.
type language struct {
	comment string // begins a comment
	reach   string // the format of a call of Reach
	or      string
	rewrite func(f *file) error
}

// file is a source file with mutants.
type file struct {
	name   string
	source string
	lines  []string // of source; language.rewrite puts the switches in, and moves no line
	guards []guard
	sites  []Site
}

// guard is a line with mutants.
type guard struct {
	line    int    // counted from 1
	code    string // what precedes the comments
	changes []change
}

// change is one comment of a guard.
type change struct {
	isOff string // the condition under which it applies
	code  string
}

func (g guard) standsAlone() bool { return strings.TrimSpace(g.code) == "" }

func (c change) isDeclaration() bool { return strings.HasPrefix(c.code, "func ") }

var (
	mutantComment = regexp.MustCompile(`^mutant:([A-Z]\w*(?:,[A-Z]\w*)*) +(\S.*)$`)
	meantAsMutant = regexp.MustCompile(`^\s*mutant:`)
)

// parse finds the mutants of a source file.
func parse(name, source string, lang language) (*file, error) {
	f := &file{name: name, source: source, lines: strings.Split(source, "\n")}
	for i, line := range f.lines {
		parts := strings.Split(line, lang.comment)
		g := guard{line: i + 1}
		for at := 1; at < len(parts); at++ {
			if !meantAsMutant.MatchString(parts[at]) {
				continue
			}
			found := mutantComment.FindStringSubmatch(parts[at])
			if found == nil {
				return nil, f.errorAt(g, "write "+lang.comment+"mutant:Name and the code that runs without the guard")
			}
			if g.changes == nil {
				g.code = strings.Join(parts[:at], lang.comment)
			}
			g.changes = append(g.changes, f.addChange(g, found[1], found[2], lang))
		}
		if g.changes != nil {
			f.guards = append(f.guards, g)
		}
	}
	return f, nil
}

// addChange records the sites of one comment, and returns its change.
func (f *file) addChange(g guard, names, code string, lang language) change {
	c := change{code: strings.TrimSpace(code)}
	if c.isDeclaration() {
		return c
	}
	var calls []string
	for name := range strings.SplitSeq(names, ",") {
		f.sites = append(f.sites, Site{Mutant(name), f.place(g)})
		calls = append(calls, fmt.Sprintf(lang.reach, name, f.place(g)))
	}
	c.isOff = "(" + strings.Join(calls, lang.or) + ")"
	return c
}

func (f *file) place(g guard) string { return fmt.Sprintf("%s:%d", f.name, g.line) }

func (f *file) errorAt(g guard, advice string) error {
	return fmt.Errorf("%s: %s (see go doc ./internal/testing/mutant)", f.place(g), advice)
}
