package main

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"runtime"
	"strings"
)

// share returns the man page and the completion scripts, at the places below dir where man and the shells look.
// zsh has one folder below /usr/local and another for Debian's packages. The command is built for this
// machine, since the binaries may be for other systems.
func share(dir, zshFolder string) (all []entry, err error) {
	for _, f := range []struct{ name, command string }{
		{"man/man1/redlock.1.gz", "man"},
		{"bash-completion/completions/redlock", "completion bash"},
		{"zsh/" + zshFolder + "/_redlock", "completion zsh"},
		{"fish/vendor_completions.d/redlock.fish", "completion fish"},
	} {
		data, err := target{runtime.GOOS, runtime.GOARCH}.goCommand(strings.Fields("run -trimpath ./cmd/redlock " + f.command)...).Output()
		if err != nil {
			return nil, fmt.Errorf("redlock %s: %w", f.command, err)
		}
		if path.Ext(f.name) == ".gz" {
			data = gzipped(data)
		}
		all = append(all, entry{dir + f.name, data, 0o644})
	}
	return all, nil
}

// relativeLink is a link or picture of Markdown whose target is a file: it has no scheme, and is no anchor.
var relativeLink = regexp.MustCompile(`\]\([^#):][^):]*\)`)

// linkedOnline points the links of a top-level page to the repository as of this release, since no package
// has the files that they name.
func (r *release) linkedOnline(page []byte) []byte {
	ref := cmp.Or(strings.TrimSuffix(r.commit, "+changes"), r.version)
	return relativeLink.ReplaceAllFunc(page, func(link []byte) []byte {
		target, view := string(link[2:len(link)-1]), "blob"
		if ext := path.Ext(target); ext == ".svg" || ext == ".png" {
			view = "raw"
		}
		return fmt.Appendf(nil, "](https://github.com/redlock-go/redlock/%s/%s/%s)", view, ref, target)
	})
}
