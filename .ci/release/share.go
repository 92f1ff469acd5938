package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"path"
	"regexp"
	"strings"

	"github.com/redlock-go/redlock/internal/cli"
)

// share returns the man page and the completion scripts, at the places below dir where man and the shells look.
// zsh has one folder below /usr/local and another for Debian's packages. The command runs in this
// process, since the binaries may be for other systems.
func share(dir, zshFolder string) (all []entry, err error) {
	for _, f := range []struct{ name, command string }{
		{"man/man1/redlock.1.gz", "man"},
		{"bash-completion/completions/redlock", "completion bash"},
		{"zsh/" + zshFolder + "/_redlock", "completion zsh"},
		{"fish/vendor_completions.d/redlock.fish", "completion fish"},
	} {
		var out bytes.Buffer
		if code := cli.Run(context.Background(), strings.Fields(f.command), nil, nil, &out, os.Stderr); code != 0 {
			return nil, fmt.Errorf("redlock %s: exit code %d", f.command, code)
		}
		data := out.Bytes()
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
