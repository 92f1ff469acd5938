package mutant

import (
	"errors"
	"fmt"
	"go/format"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// This file lets the switches follow a refactoring. Between Expand and Collapse each change stands in the
// source as a block, where an editor renames it and moves it with the code around:
//
//	// switch begin 12
//	// switch was	return left > 0
//	return left > 0 || mutant.Off(mutant.WonLate)
//	// switch end
const (
	beginMark = "// switch begin"
	wasMark   = "// switch was"
	endMark   = "// switch end"
)

// Expand writes the switches of diff into the source below root.
func Expand(root, diff string) error {
	expanded, blocks := make(map[string]string), 0
	for _, file := range parseDiff(diff) {
		path := filepath.Join(root, filepath.FromSlash(file.name))
		source, err := os.ReadFile(path) // #nosec G304 -- of the repository
		if err != nil {
			return err
		}
		if strings.Contains(string(source), beginMark) {
			return fmt.Errorf("%s has its switches already: make switches-save takes them out", file.name)
		}
		text, err := apply(string(source), file.hunks, func(h hunk) (text string) {
			for _, run := range h.runs() {
				if run[0][0] == ' ' {
					text += run.original()
					continue
				}
				text += fmt.Sprintln(beginMark, blocks)
				for line := range strings.Lines(run.original()) {
					text += wasMark + line
				}
				text += run.switched() + endMark + "\n"
				blocks++
			}
			return text
		})
		if err != nil {
			return fmt.Errorf("%s: %w", file.name, err)
		}
		if expanded[path] = text; strings.Contains(text, "mutant.Off(") {
			expanded[path] = afterPackageClause(text, "\n\nimport "+importPath)
		}
	}
	return writeFiles(expanded)
}

// runs splits a hunk into its stretches of context and of changed lines.
func (h hunk) runs() (runs []hunk) {
	for i, line := range h {
		if i == 0 || (line[0] == ' ') != (h[i-1][0] == ' ') {
			runs = append(runs, nil)
		}
		runs[len(runs)-1] = append(runs[len(runs)-1], line)
	}
	return runs
}

// Collapse takes the switches out of the source below root, and returns the diff that puts them back. old is
// the diff that Expand was given. A name that was changed in a switch is changed in its original lines, too. If
// a block is damaged, or was edited on one side only, Collapse changes no file.
func Collapse(root, old string) (diff string, err error) {
	var before []hunk
	for _, file := range parseDiff(old) {
		for _, h := range file.hunks {
			before = append(before, slices.DeleteFunc(h.runs(), func(run hunk) bool { return run[0][0] == ' ' })...)
		}
	}
	preface, _, _ := strings.Cut(old, "\n--- ")
	var hunks strings.Builder
	collapsed := make(map[string]string)
	err = fs.WalkDir(os.DirFS(root), ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, ".go") || isTestCode.MatchString(name) {
			return err
		}
		path := filepath.Join(root, filepath.FromSlash(name))
		source, err := os.ReadFile(path) // #nosec G304 -- of the repository
		if err != nil || !switchTrace.Match(source) {
			return err
		}
		whole, err := collapseFile(source, before)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		collapsed[path] = whole.original()
		hunks.WriteString("--- " + name + "\n")
		for _, h := range whole.split() {
			hunks.WriteString("@@\n" + strings.Join(h, "\n") + "\n")
		}
		return nil
	})
	if err != nil {
		return "", err
	}
	if len(collapsed) == 0 {
		return "", errors.New("the source has no switches: make switches-apply puts them in")
	}
	return preface + "\n" + hunks.String(), writeFiles(collapsed)
}

var (
	isTestCode  = regexp.MustCompile(`^(internal/testing|test)/`)
	switchTrace = regexp.MustCompile(`(?m)^\s*// switch (begin|was|end)\b|mutant\.Off\(`)
	importLine  = regexp.MustCompile(`(?m)^(import |\t)` + regexp.QuoteMeta(importPath) + `\n`)
	identifier  = regexp.MustCompile(`[\pL_][\pL\d_]*`)
)

// collapseFile returns a file with blocks as one hunk over all its lines.
func collapseFile(source []byte, before []hunk) (hunk, error) {
	var whole, block hunk
	begin := "" // the first line of the open block
	for line := range strings.Lines(string(importLine.ReplaceAll(source, nil))) {
		line = strings.TrimSuffix(line, "\n")
		switch text := strings.TrimSpace(line); {
		case begin == "" && strings.HasPrefix(text, beginMark):
			block, begin = nil, text
		case begin == "" && switchTrace.MatchString(line):
			return nil, fmt.Errorf("%q stands outside a block: put %q above it", text, beginMark)
		case begin == "":
			whole = append(whole, " "+line)
		case strings.HasPrefix(text, beginMark):
			return nil, fmt.Errorf("%q has no %q", begin, endMark)
		case strings.HasPrefix(text, wasMark):
			block = append(block, "-"+text[len(wasMark):])
		case text != endMark:
			block = append(block, "+"+line)
		default:
			if n, err := strconv.Atoi(strings.TrimSpace(begin[len(beginMark):])); err == nil && n >= 0 && n < len(before) {
				if err := block.followRenames(before[n]); err != nil {
					return nil, fmt.Errorf("%q: %w; edit both, or take the number away if the block is right as it is", begin, err)
				}
			}
			whole, begin = append(whole, block...), ""
		}
	}
	if begin != "" {
		return nil, fmt.Errorf("%q has no %q", begin, endMark)
	}
	return whole.formatOriginal()
}

// followRenames changes those names in the original lines that have changed in the switched lines since old. Any
// other edit has to be made on both sides, or the library and its mutants would run different guards.
func (h hunk) followRenames(old hunk) error {
	onlyRenamed := withoutNames(old.switched()) == withoutNames(h.switched())
	switch {
	case old.original() != "" && h.original() == "":
		return fmt.Errorf("the lines with %q are gone", wasMark)
	case old.original() != h.original() && old.switched() == h.switched():
		return fmt.Errorf("the lines with %q were edited, and the live ones were not", wasMark)
	case old.original() != h.original(), h.original() == "":
		return nil
	case !onlyRenamed:
		return fmt.Errorf("the live lines were edited, and those with %q were not", wasMark)
	}
	was, is := identifier.FindAllString(old.switched(), -1), identifier.FindAllString(h.switched(), -1)
	for i, line := range h {
		if line[0] == '-' {
			h[i] = identifier.ReplaceAllStringFunc(line, func(name string) string {
				at := slices.Index(was, name)
				if at < 0 {
					return name
				}
				was[at] = "" // the next name of this spelling may be another field
				return is[at]
			})
		}
	}
	return nil
}

// withoutNames returns code without its spaces, and with one placeholder for each name.
func withoutNames(code string) string {
	return strings.Join(strings.Fields(identifier.ReplaceAllString(code, "_")), "")
}

// formatOriginal returns the hunk of a whole file with its original lines as gofmt writes them.
func (h hunk) formatOriginal() (hunk, error) {
	formatted, err := format.Source([]byte(h.original()))
	if err != nil {
		return nil, fmt.Errorf("without its switches: %w", err)
	}
	var out hunk
	lines := strings.Split(strings.TrimSuffix(string(formatted), "\n"), "\n")
	for _, line := range h {
		isEmpty := len(line) == 1
		switch {
		case line[0] == '+':
			out = append(out, line)
		case isEmpty && (len(lines) == 0 || lines[0] != ""): // gofmt dropped it
		default:
			for ; !isEmpty && lines[0] == ""; lines = lines[1:] { // gofmt added these
				out = append(out, " ")
			}
			out, lines = append(out, line[:1]+lines[0]), lines[1:]
		}
	}
	return out, nil
}

// split cuts the hunk of a whole file into small ones. Each has as many lines above its change as make it unique.
func (h hunk) split() (hunks []hunk) {
	source := h.original()
	var starts []int
	end, lastEnd := 0, 0
	for _, run := range h.runs() {
		start := end
		if end += len(run); run[0][0] == ' ' {
			continue
		}
		for start > 0 && (h[start:end].original() == "" || countLines(source, h[start:end].original()) != 1) {
			start--
		}
		for len(hunks) > 0 && start < lastEnd { // it reaches into the hunk before: the two become one
			last := len(hunks) - 1
			start = min(start, starts[last])
			hunks, starts, lastEnd = hunks[:last], starts[:last], 0
			if last > 0 {
				lastEnd = starts[last-1] + len(hunks[last-1])
			}
		}
		hunks, starts, lastEnd = append(hunks, h[start:end]), append(starts, start), end
	}
	return hunks
}

func writeFiles(files map[string]string) error {
	for path, text := range files {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			return err
		}
	}
	return nil
}
