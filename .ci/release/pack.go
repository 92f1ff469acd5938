package main

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"cmp"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"strings"
)

// entry is a file in an archive; a name that ends with a slash is a folder.
type entry struct {
	name string
	data []byte
	mode int64
}

// tar writes files that belong to root and are as old as the commit. Writing to memory does not
// fail.
func (r *release) tar(files []entry) []byte {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, f := range files {
		h := &tar.Header{Name: f.name, Mode: f.mode, Size: int64(len(f.data)), ModTime: r.at, Typeflag: tar.TypeReg, Uname: "root", Gname: "root", Format: tar.FormatGNU}
		if strings.HasSuffix(f.name, "/") {
			h.Typeflag = tar.TypeDir
		}
		_ = w.WriteHeader(h)
		_, _ = w.Write(f.data)
	}
	_ = w.Close()
	return b.Bytes()
}

func gzipped(data []byte) []byte {
	var b bytes.Buffer
	w, _ := gzip.NewWriterLevel(&b, gzip.BestCompression)
	_, _ = w.Write(data)
	_ = w.Close()
	return b.Bytes()
}

func (r *release) zip(name string, files []entry) error {
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	for _, f := range files {
		h := &zip.FileHeader{Name: f.name, Method: zip.Deflate, Modified: r.at}
		h.SetMode(fs.FileMode(f.mode)) // #nosec G115 -- ours
		part, err := w.CreateHeader(h)
		if err != nil {
			return err
		}
		_, _ = part.Write(f.data)
	}
	if err := w.Close(); err != nil {
		return err
	}
	return r.write(name, b.Bytes())
}

// described is a tag, and what git describe adds for later commits and for changes.
var described = regexp.MustCompile(`^v?(.*?)((?:-\d+-g[0-9a-f]+)?(?:-changes)?)$`)

// debVersion is a version as Debian sorts it: v1.2.3-rc.1 comes before v1.2.3, and v1.2.3-4-gabcdef0 after it.
func debVersion(v string) string {
	m := described.FindStringSubmatch(v)
	return strings.Replace(m[1], "-", "~", 1) + strings.ReplaceAll(strings.Replace(m[2], "-", "+", 1), "-", ".")
}

// deb writes a Debian package: an ar archive of two tar files. The files of deploy/ that a host needs
// are among its examples.
func (r *release) deb(arch string, binary []byte, others entry) ([]byte, error) {
	const doc = "./usr/share/doc/redlock/"
	shared, err := share("./usr/share/", "vendor-completions")
	if err != nil {
		return nil, err
	}
	files := append([]entry{{"./usr/bin/redlock", binary, 0o755}}, shared...)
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
		files = append(files, entry{doc + f.name, f.data, f.mode})
	}
	for _, f := range examples {
		files = append(files, entry{doc + "examples/" + f.name, f.data, f.mode})
	}
	size := 0
	for _, f := range files {
		size += len(f.data)
	}
	control := fmt.Sprintf(`Package: redlock
Version: %s
Architecture: %s
Maintainer: The redlock authors <noreply@users.noreply.github.com>
Installed-Size: %d
Section: admin
Priority: optional
Suggests: bash-completion
Homepage: https://github.com/redlock-go/redlock
Description: run a command on one host of many, under a lock in Redis
 redlock holds a lock on a majority of independent Redis servers while a
 command runs, and ends the command before another host can acquire the lock.
`, debVersion(r.version), arch, (size+1023)/1024)
	var b bytes.Buffer
	b.WriteString("!<arch>\n")
	for _, part := range []entry{
		{name: "debian-binary", data: []byte("2.0\n")},
		{name: "control.tar.gz", data: gzipped(r.tar([]entry{{"./", nil, 0o755}, {"./control", []byte(control), 0o644}}))},
		{name: "data.tar.gz", data: gzipped(r.tar(withFolders(files)))},
	} {
		fmt.Fprintf(&b, "%-16s%-12d%-6d%-6d%-8s%-10d`\n", part.name, r.at.Unix(), 0, 0, "100644", len(part.data))
		b.Write(part.data)
		if len(part.data)%2 == 1 {
			b.WriteByte('\n')
		}
	}
	return b.Bytes(), nil
}

// withFolders puts every folder before what is in it.
func withFolders(files []entry) (all []entry) {
	seen := make(map[string]bool)
	for _, f := range files {
		var missing []entry
		for dir := path.Dir(path.Clean(f.name)); dir != "."; dir = path.Dir(dir) {
			if !seen[dir] {
				seen[dir] = true
				missing = append([]entry{{"./" + dir + "/", nil, 0o755}}, missing...)
			}
		}
		all = append(append(all, missing...), f)
	}
	return append([]entry{{"./", nil, 0o755}}, all...)
}

// image writes what docker load and podman load read: one layer with the command, its licences, users and a
// folder for temporary files.
func (r *release) image(arch string, binary []byte, license, others entry) ([]byte, error) {
	layer := r.tar([]entry{
		license,
		others,
		{"etc/", nil, 0o755},
		{"etc/group", []byte("root:x:0:\nnobody:x:65534:\n"), 0o644},
		{"etc/passwd", []byte("root:x:0:0:root:/:/redlock\nnobody:x:65534:65534:nobody:/:/redlock\n"), 0o644},
		{"redlock", binary, 0o755},
		{"tmp/", nil, 0o1777},
	})
	type runs struct {
		Entrypoint []string          `json:"Entrypoint"`
		User       string            `json:"User"`
		Env        []string          `json:"Env"`
		Labels     map[string]string `json:"Labels"`
	}
	config, err := json.Marshal(map[string]any{
		"architecture": arch, "os": "linux", "created": r.at,
		"config": runs{
			[]string{"/redlock"}, "65534:65534", []string{"PATH=/"},
			map[string]string{
				"org.opencontainers.image.title": "redlock", "org.opencontainers.image.version": r.version,
				"org.opencontainers.image.revision": cmp.Or(r.commit, "unknown"), "org.opencontainers.image.licenses": "MIT",
			},
		},
		"rootfs":  map[string]any{"type": "layers", "diff_ids": []string{fmt.Sprintf("sha256:%x", sha256.Sum256(layer))}},
		"history": []any{map[string]any{"created": r.at, "created_by": "make release"}},
	})
	if err != nil {
		return nil, err
	}
	name := fmt.Sprintf("%x.json", sha256.Sum256(config))
	manifest, err := json.Marshal([]any{map[string]any{
		"Config": name, "RepoTags": []string{"redlock:" + strings.TrimPrefix(r.version, "v"), "redlock:latest"}, "Layers": []string{"layer.tar"},
	}})
	if err != nil {
		return nil, err
	}
	return r.tar([]entry{{"layer.tar", layer, 0o644}, {name, config, 0o644}, {"manifest.json", manifest, 0o644}}), nil
}
