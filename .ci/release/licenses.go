package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Distributions move the licence out of GOROOT, so the same text in a module of the Go authors stands for it.
const licensesHeading = `redlock contains the Go modules below, unchanged. The source of each is at https://pkg.go.dev/MODULE@VERSION.
Go's runtime and standard library have the same licence as golang.org/x/sys.
`

var licenseFile = regexp.MustCompile(`(?i)^(licen[cs]e|copying|notice|patents)(\.md|\.txt)?$`)

// licenses returns the licence texts of the modules in a target's binary, which must accompany its copies.
func licenses(t target) (entry, error) {
	out, err := t.goCommand("list", "-deps", "-f", "{{with .Module}}{{if not .Main}}{{.Path}}@{{.Version}} {{.Dir}}{{end}}{{end}}", "./cmd/redlock").Output()
	if err != nil {
		return entry{}, err
	}
	all := []byte(licensesHeading)
	for _, line := range slices.Compact(slices.Sorted(strings.Lines(string(out)))) {
		module, dir, _ := strings.Cut(strings.TrimSpace(line), " ")
		files, err := os.ReadDir(dir)
		files = slices.DeleteFunc(files, func(f os.DirEntry) bool { return !licenseFile.MatchString(f.Name()) })
		if len(files) == 0 {
			return entry{}, errors.Join(fmt.Errorf("%s has no licence file in %s", module, dir), err)
		}
		for _, f := range files {
			text, err := os.ReadFile(filepath.Join(dir, f.Name()))
			if err != nil {
				return entry{}, err
			}
			all = fmt.Appendf(all, "\n===== %s: %s =====\n\n%s", module, f.Name(), text)
		}
	}
	return entry{"THIRD_PARTY_LICENSES", all, 0o644}, nil
}
