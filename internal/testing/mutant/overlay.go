package mutant

import (
	"encoding/json"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

var languages = map[string]language{".go": golang, ".lua": lua}

// Overlay writes the source below root with its switches to a directory, and returns the path of an overlay for
// go build that puts it in the place of the source.
func Overlay(root, to string) (overlay string, err error) {
	root, err = filepath.Abs(root)
	if err != nil {
		return "", err
	}
	files, err := switchedFiles(os.DirFS(root))
	if err != nil {
		return "", err
	}
	replace := make(map[string]string)
	for _, f := range append(files, luaHook) {
		copied := filepath.Join(to, strings.ReplaceAll(f.name, "/", "_"))
		replace[filepath.Join(root, filepath.FromSlash(f.name))] = copied
		if err := os.WriteFile(copied, []byte(strings.Join(f.lines, "\n")), 0o600); err != nil {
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

// Sites returns the sites of all mutants in the source below root.
func Sites(root string) (sites []Site, err error) {
	files, err := switchedFiles(os.DirFS(root))
	for _, f := range files {
		sites = append(sites, f.sites...)
	}
	return sites, err
}

// All returns the mutants in the source below root, in the order of their names.
func All(root string) (all []Mutant, err error) {
	sites, err := Sites(root)
	for _, s := range sites {
		all = append(all, s.Mutant)
	}
	slices.Sort(all)
	return slices.Compact(all), err
}

// switchedFiles returns the files of the product that have mutants, with their switches.
func switchedFiles(tree fs.FS) (files []*file, err error) {
	err = fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && slices.Contains([]string{".git", "bin", "test", "internal/testing"}, name) {
			return fs.SkipDir
		}
		lang, isSource := languages[path.Ext(name)]
		if !isSource || strings.HasSuffix(name, "_test.go") {
			return nil
		}
		source, err := fs.ReadFile(tree, name)
		if err != nil || !strings.Contains(string(source), "mutant:") {
			return err
		}
		f, err := parse(name, string(source), lang)
		if err != nil {
			return err
		}
		files = append(files, f)
		return lang.rewrite(f)
	})
	return files, err
}
