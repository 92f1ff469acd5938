package scripts

import (
	"crypto/sha1" // #nosec G505 -- EVALSHA names scripts by their SHA-1
	"embed"
	"encoding/hex"
	"io/fs"
	"strings"
	"sync"

	"github.com/redlock-go/redlock/internal/core/fips"
)

//go:embed *.lua lib/*.lua
var files embed.FS

const wrapper = "lib/ledger.lua"

// Script is a Lua script as a server gets it.
type Script struct {
	Name   string // that of its file, without ".lua"
	Source string
	SHA    string // by which EVALSHA calls it

	wrapped func() *Script
}

// Load returns the script of the file name.lua. It is meant for package variables, and panics if there is none.
func Load(name string) *Script {
	s := newScript(name, code(name+".lua", ""))
	s.wrapped = sync.OnceValue(func() *Script { return newScript(name, code(wrapper, s.Source)) })
	return s
}

// Wrapped returns a loaded script inside lib/ledger.lua, as cache mode runs it.
func (s *Script) Wrapped() *Script { return s.wrapped() }

func newScript(name, source string) *Script {
	s := &Script{Name: name, Source: source}
	// The hash is only an identifier and protects nothing, so it is also computed in programs that enforce FIPS 140.
	fips.Exempt(func() {
		sum := sha1.Sum([]byte(s.Source)) // #nosec G401
		s.SHA = hex.EncodeToString(sum[:])
	})
	return s
}

// All loads every script, both as it is and wrapped, for the in-memory node and tests.
func All() (all []*Script) {
	names, _ := fs.Glob(files, "*.lua") // the pattern is valid
	for _, name := range names {
		s := Load(strings.TrimSuffix(name, ".lua"))
		all = append(all, s, s.Wrapped())
	}
	return all
}

// code returns a file with what it includes, and without comments and indentation, which are half of its bytes. It
// relies on no script having "--" in a string. script replaces the wrapper's line "-- script", and is "" for other
// files.
func code(file, script string) string {
	source, err := files.ReadFile(file)
	if err != nil {
		panic("redlock: internal/core/scripts has no file " + file)
	}

	var text strings.Builder
	for line := range strings.Lines(string(source)) {
		if included, ok := strings.CutPrefix(strings.TrimSpace(line), "-- include "); ok {
			text.WriteString(code(included, ""))
		} else if inner, ok := strings.CutPrefix(line, "-- wrap "); ok {
			text.WriteString(code(wrapper, code(strings.TrimSpace(inner), "")))
		} else if strings.TrimSpace(line) == "-- script" {
			text.WriteString(script)
		}

		// The directives above are comments too, so they are removed here.
		line, _, _ = strings.Cut(line, "--")
		line = strings.TrimSpace(line)
		if line != "" {
			text.WriteString(line + "\n")
		}
	}
	return text.String()
}
