package scripts

import (
	"crypto/fips140"
	"crypto/sha1" // #nosec G505 -- EVALSHA names scripts by their SHA-1
	"embed"
	"encoding/hex"
	"io/fs"
	"strings"
)

//go:embed *.lua lib/*.lua
var files embed.FS

// Script is a Lua script as a server gets it.
type Script struct {
	Name   string // that of its file, without ".lua"
	Source string
	SHA    string // by which EVALSHA calls it
}

// Load returns the script of the file name.lua. It is meant for package variables, and panics if there is none.
func Load(name string) *Script {
	s := &Script{Name: name, Source: code(name + ".lua")}
	// The hash is only an identifier and protects nothing, so it is also computed in programs that enforce FIPS 140.
	fips140.WithoutEnforcement(func() {
		sum := sha1.Sum([]byte(s.Source)) // #nosec G401
		s.SHA = hex.EncodeToString(sum[:])
	})
	return s
}

// All loads every script.
func All() (all []*Script) {
	names, _ := fs.Glob(files, "*.lua") // the pattern is valid
	for _, name := range names {
		all = append(all, Load(strings.TrimSuffix(name, ".lua")))
	}
	return all
}

// code returns a file with what it includes, and without comments and indentation, which are half of its bytes. It
// relies on no script having "--" in a string.
func code(file string) string {
	source, err := files.ReadFile(file)
	if err != nil {
		panic("redlock: internal/core/scripts has no file " + file)
	}
	var text strings.Builder
	for line := range strings.Lines(string(source)) {
		if included, ok := strings.CutPrefix(strings.TrimSpace(line), "-- include "); ok {
			text.WriteString(code(included))
		}
		line, _, _ = strings.Cut(line, "--")
		if line = strings.TrimSpace(line); line != "" {
			text.WriteString(line + "\n")
		}
	}
	return text.String()
}
