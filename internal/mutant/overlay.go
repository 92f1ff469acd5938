package mutant

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// switches is the difference between the source and the same source with a switch at each guard.
//
//go:embed switches.diff
var switches string

// Overlay writes the source with its switches to a folder, and returns the path of an overlay for
// go build that puts it in the place of the source below root.
func Overlay(root, to string) (overlay string, err error) {
	if root, err = filepath.Abs(root); err != nil {
		return "", err
	}
	replace := make(map[string]string)
	numbered, _ := numberSwitches(switches)
	for _, part := range strings.Split(numbered, "\n--- ")[1:] {
		name, hunks, _ := strings.Cut(part, "\n")
		path := filepath.Join(root, filepath.FromSlash(name))
		source, err := os.ReadFile(path) // #nosec G304 -- of the repository
		if err != nil {
			return "", err
		}
		text, err := apply(string(source), hunks)
		if err != nil {
			return "", fmt.Errorf("%s: %w", name, err)
		}
		replace[path] = filepath.Join(to, strings.ReplaceAll(name, "/", "_"))
		if err := os.WriteFile(replace[path], []byte(text), 0o600); err != nil { // #nosec G703 -- in the folder of the test
			return "", err
		}
	}
	text, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	overlay = filepath.Join(to, "overlay.json")
	return overlay, os.WriteFile(overlay, text, 0o600)
}

// apply puts hunks into a file, and the import that they need. A hunk has no line numbers: what it
// changes has to stand in the file exactly once, so that no guard can move away unseen.
func apply(source, hunks string) (string, error) {
	source = "\n" + source
	for _, hunk := range strings.Split("\n"+hunks, "\n@@\n")[1:] {
		was, is := "\n", "\n"
		for line := range strings.Lines(hunk + "\n") {
			if line[0] != '+' {
				was += line[1:]
			}
			if line[0] != '-' {
				is += line[1:]
			}
		}
		if n := strings.Count(source, was); n != 1 {
			return "", fmt.Errorf("this stands there %d times, and not once: give switches.diff the lines of now, or more of them:%s", n, was)
		}
		source = strings.Replace(source, was, is, 1)
	}
	clause := strings.Index(source, "\npackage ") + 1
	end := clause + strings.Index(source[clause:], "\n")
	return source[1:end] + imports + source[end:] + used, nil
}

// imports stands on the line of the package clause, so that no line of the file moves.
const (
	imports = `; import "github.com/redlock-go/redlock/internal/mutant"`
	used    = "\nvar _ = mutant.Off\n" // in a file, too, that only helps another's switch
)
