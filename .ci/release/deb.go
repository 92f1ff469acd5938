package main

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/goreleaser/nfpm/v2"
	"github.com/goreleaser/nfpm/v2/deb"
	"github.com/goreleaser/nfpm/v2/files"
)

const debDescription = `run a command on one host of many, under a lock in Redis
redlock holds a lock on a majority of independent Redis servers while a
command runs, and ends the command before another host can acquire the lock.`

// described is a tag, and what git describe adds for later commits and for changes.
var described = regexp.MustCompile(`^v?(.*?)((?:-\d+-g[0-9a-f]+)?(?:-changes)?)$`)

// debVersion is a version as Debian sorts it: v1.2.3-rc.1 comes before v1.2.3, and v1.2.3-4-gabcdef0 after it.
func debVersion(v string) string {
	m := described.FindStringSubmatch(v)
	return strings.Replace(m[1], "-", "~", 1) + strings.ReplaceAll(strings.Replace(m[2], "-", "+", 1), "-", ".")
}

// debFiles returns what the Debian package installs. The files of deploy/ that a host needs are among its examples.
func (r *release) debFiles(binary []byte, others entry) ([]entry, error) {
	const doc = "/usr/share/doc/redlock/"
	shared, err := share("/usr/share/", "vendor-completions")
	if err != nil {
		return nil, err
	}
	all := append([]entry{{"/usr/bin/redlock", binary, 0o755}}, shared...)
	license, err := r.documents("LICENSE", "CHANGELOG.md", "README.md")
	if err != nil {
		return nil, err
	}
	license[0].name = "copyright"
	examples, err := r.documents("deploy/cron/redlock.cron", "deploy/systemd/scheduler.service", "deploy/systemd/backup.service", "deploy/systemd/backup.timer", "deploy/systemd/redlock.env",
		"deploy/cron/redlock-seal.cron", "deploy/systemd/redlock-seal.conf", "deploy/sentinel/redlock-seal.sh", "deploy/sentinel/planned-failover.sh")
	if err != nil {
		return nil, err
	}
	for _, f := range append(license, others) {
		all = append(all, entry{doc + f.name, f.data, f.mode})
	}
	for _, f := range examples {
		all = append(all, entry{doc + "examples/" + f.name, f.data, f.mode})
	}
	return all, nil
}

// deb returns a Debian package.
func (r *release) deb(arch string, binary []byte, others entry) ([]byte, error) {
	installed, err := r.debFiles(binary, others)
	if err != nil {
		return nil, err
	}
	info := &nfpm.Info{
		Name: "redlock", Version: debVersion(r.version), Platform: "linux", Arch: arch, MTime: r.at,
		Section: "admin", Description: debDescription, Homepage: "https://github.com/redlock-go/redlock",
		Maintainer:   "The redlock authors <noreply@users.noreply.github.com>",
		Overridables: nfpm.Overridables{Suggests: []string{"bash-completion"}},
	}

	// nfpm reads the contents from files.
	dir, err := os.MkdirTemp("", "redlock-deb")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	for i, f := range installed {
		source := filepath.Join(dir, strconv.Itoa(i))
		if err := os.WriteFile(source, f.data, 0o600); err != nil {
			return nil, err
		}
		info.Contents = append(info.Contents, &files.Content{Source: source, Destination: f.name, FileInfo: &files.ContentFileInfo{Mode: f.mode}})
	}

	var b bytes.Buffer
	err = deb.Default.Package(info, &b)
	return b.Bytes(), err
}
