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

const importPath = `"github.com/redlock-go/redlock/internal/testing/mutant"`

// Overlay writes the source with its switches to a folder, and returns the path of an overlay for
// go build that puts it in the place of the source below root.
func Overlay(root, to string) (overlay string, err error) {
	if root, err = filepath.Abs(root); err != nil {
		return "", err
	}
	replace := make(map[string]string)
	numbered, _ := numberSwitches(switches)
	for _, file := range parseDiff(numbered) {
		path := filepath.Join(root, filepath.FromSlash(file.name))
		source, err := os.ReadFile(path) // #nosec G304 -- of the repository
		if err != nil {
			return "", err
		}
		text, err := apply(string(source), file.hunks, hunk.switched)
		if err != nil {
			return "", fmt.Errorf("%s: %w", file.name, err)
		}
		// The import stands on the line of the package clause, so that no line of the file moves.
		text = afterPackageClause(text, "; import "+importPath) + "\nvar _ = mutant.Off\n"
		replace[path] = filepath.Join(to, strings.ReplaceAll(file.name, "/", "_"))
		if err := os.WriteFile(replace[path], []byte(text), 0o600); err != nil { // #nosec G703 -- in the folder of the test
			return "", err
		}
	}
	text, err := json.Marshal(map[string]map[string]string{"Replace": replace})
	if err != nil {
		return "", err
	}
	overlay = filepath.Join(to, "overlay.json")
	return overlay, os.WriteFile(overlay, text, 0o600)
}

// fileDiff is the part of switches.diff that changes one file.
type fileDiff struct {
	name  string
	hunks []hunk
}

// hunk is a run of lines, each with a space, a minus or a plus in front.
type hunk []string

func parseDiff(diff string) (files []fileDiff) {
	for _, part := range strings.Split(diff, "\n--- ")[1:] {
		name, hunks, _ := strings.Cut(strings.TrimSuffix(part, "\n"), "\n")
		file := fileDiff{name: name}
		for _, text := range strings.Split("\n"+hunks, "\n@@\n")[1:] {
			file.hunks = append(file.hunks, strings.Split(text, "\n"))
		}
		files = append(files, file)
	}
	return files
}

// lines returns the text of the lines that begin with one of the signs.
func (h hunk) lines(signs string) string {
	var text strings.Builder
	for _, line := range h {
		if strings.Contains(signs, line[:1]) {
			text.WriteString(line[1:] + "\n")
		}
	}
	return text.String()
}

func (h hunk) original() string { return h.lines(" -") }
func (h hunk) switched() string { return h.lines(" +") }

// apply replaces the original lines of each hunk by what render makes of the hunk. A hunk has no line
// numbers: its original lines have to stand in the file exactly once, so that no guard can move away unseen.
func apply(source string, hunks []hunk, render func(hunk) string) (string, error) {
	lines := strings.SplitAfter(source, "\n")
	for _, h := range hunks {
		was := "\n" + h.original()
		if n := countLines(source, h.original()); n != 1 {
			return "", fmt.Errorf("this stands there %d times, and not once: give switches.diff the lines of now, or more of them:%s", n, was)
		}
		first := strings.Count(source[:strings.Index("\n"+source, was)], "\n")
		span := lines[first : first+strings.Count(was, "\n")-1]
		if strings.Join(span, "") != h.original() {
			return "", fmt.Errorf("two hunks share these lines: make one of them:%s", was)
		}
		clear(span)
		span[0] = render(h)
	}
	return strings.Join(lines, ""), nil
}

// countLines returns how often whole lines stand in source, also where the places overlap.
func countLines(source, lines string) (n int) {
	for line := range strings.Lines(source) {
		if strings.HasPrefix(source, lines) {
			n++
		}
		source = source[len(line):]
	}
	return n
}

// afterPackageClause inserts text at the end of the line that names the package.
func afterPackageClause(source, text string) string {
	clause := strings.Index("\n"+source, "\npackage ")
	end := clause + strings.Index(source[clause:], "\n")
	return source[:end] + text + source[end:]
}
