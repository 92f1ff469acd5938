// Command release builds what users install: static binaries in archives, Debian packages, images
// from scratch, and their checksums. It needs nothing but Go, and makes the same bytes from the same commit
// with the same Go:
//
//	go -C .ci/release run . -version v1.2.3 -out bin/release
//
// It is a module of its own, so that users of the library do not inherit the packagers' dependencies.
package main

import (
	"cmp"
	"crypto/sha256"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// target is a system to build for.
type target struct{ os, arch string }

func (t target) String() string { return t.os + "/" + t.arch }

// goCommand runs go for the target, whatever the caller's environment says.
func (t target) goCommand(args ...string) *exec.Cmd {
	cmd := exec.Command("go", args...)
	cmd.Env = append(os.Environ(), "GOOS="+t.os, "GOARCH="+t.arch, "CGO_ENABLED=0", "GOFLAGS=", "GOAMD64=v1", "GOARM64=v8.0", "GOWORK=off")
	cmd.Stderr = os.Stderr
	return cmd
}

var targets = []target{
	{"linux", "amd64"}, {"linux", "arm64"}, {"darwin", "amd64"}, {"darwin", "arm64"}, {"windows", "amd64"}, {"windows", "arm64"},
}

// release is what is being built.
type release struct {
	version, commit string
	at              time.Time // of the commit: of every file in what is built
	out             string
	files           []string // that were made, without the folder
}

func main() {
	r := release{}
	only := ""
	flag.StringVar(&r.version, "version", "", "the version, as v1.2.3; from git describe unless given")
	flag.StringVar(&r.out, "out", "bin/release", "the folder to build into, from the repository's root; it is emptied first")
	flag.StringVar(&only, "only", "", "only this target, as linux/amd64")
	flag.Parse()
	err := os.Chdir("../..")
	if err == nil {
		err = r.run(only)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

// goodVersion is what Go takes for a module's version.
var goodVersion = regexp.MustCompile(`^v\d+\.\d+\.\d+(-[0-9A-Za-z.-]+)?$`)

// identify asks git what is being built. SOURCE_DATE_EPOCH and -version stand in for it where
// there is no repository.
func (r *release) identify() error {
	git := func(args ...string) string {
		out, _ := exec.Command("git", args...).Output()
		return strings.TrimSpace(string(out))
	}
	r.commit = git("rev-parse", "HEAD")
	if git("status", "--porcelain", "--untracked-files=no") != "" {
		r.commit += "+changes"
	}
	if r.version == "" {
		r.version = git("describe", "--tags", "--match", "v[0-9]*", "--dirty=-changes")
	}
	if r.version == "" && r.commit != "" { // no tag yet
		r.version = "v0.0.0-" + strings.Replace(r.commit[:min(12, len(r.commit))], "+", "-", 1)
	}
	if !goodVersion.MatchString(r.version) {
		return fmt.Errorf("%q is no version; give one as v1.2.3 (make release VERSION=v1.2.3)", r.version)
	}
	seconds, err := strconv.ParseInt(cmp.Or(os.Getenv("SOURCE_DATE_EPOCH"), git("log", "-1", "--format=%ct")), 10, 64)
	if err != nil {
		return fmt.Errorf("no git repository, so SOURCE_DATE_EPOCH has to say when this was made: %w", err)
	}
	r.at = time.Unix(seconds, 0).UTC()
	return nil
}

func (r *release) run(only string) error {
	if err := r.identify(); err != nil {
		return err
	}
	chosen := slices.DeleteFunc(slices.Clone(targets), func(t target) bool { return only != "" && only != t.String() })
	if len(chosen) == 0 {
		return fmt.Errorf("%q is none of the targets %v", only, targets)
	}
	if err := os.RemoveAll(r.out); err != nil {
		return err
	}
	if err := os.MkdirAll(r.out, 0o755); err != nil {
		return err
	}
	for _, t := range chosen {
		binary, err := r.build(t)
		if err != nil {
			return fmt.Errorf("%s/%s: %w", t.os, t.arch, err)
		}
		if err := r.pack(t, binary); err != nil {
			return fmt.Errorf("%s/%s: %w", t.os, t.arch, err)
		}
	}
	return r.sums()
}

// build makes a static binary that says which one it is.
func (r *release) build(t target) ([]byte, error) {
	const cli = "github.com/redlock-go/redlock/internal/cli"
	dir, err := os.MkdirTemp("", "redlock-release")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	file := filepath.Join(dir, "redlock")
	cmd := t.goCommand("build", "-trimpath", "-buildvcs=false", "-o", file,
		"-ldflags", fmt.Sprintf("-s -w -buildid= -X %s.release=%s -X %s.revision=%s", cli, r.version, cli, r.commit), "./cmd/redlock")
	if err := cmd.Run(); err != nil {
		return nil, err
	}
	return os.ReadFile(file)
}

// pack puts a binary into all that its system installs from.
func (r *release) pack(t target, binary []byte) error {
	docs, err := r.documents("LICENSE", "README.md", "CHANGELOG.md")
	if err != nil {
		return err
	}
	others, err := licenses(t)
	if err != nil {
		return err
	}
	docs = append(docs, others)
	name := fmt.Sprintf("redlock_%s_%s_%s", r.version, t.os, t.arch)
	if t.os == "windows" {
		return r.zip(name+".zip", append([]entry{{"redlock.exe", binary, 0o755}}, docs...))
	}
	shared, err := share("share/", "site-functions")
	if err != nil {
		return err
	}
	if err := r.write(name+".tar.gz", gzipped(r.tar(slices.Concat([]entry{{"redlock", binary, 0o755}}, docs, shared)))); err != nil || t.os != "linux" {
		return err
	}
	deb, err := r.deb(t.arch, binary, others)
	if err != nil {
		return err
	}
	if err := r.write(fmt.Sprintf("redlock_%s_%s.deb", debVersion(r.version), t.arch), deb); err != nil {
		return err
	}
	image, err := r.image(t.arch, binary, docs[0], others)
	if err != nil {
		return err
	}
	return r.write(fmt.Sprintf("redlock_%s_%s.image.tar", r.version, t.arch), image)
}

// documents are files of the repository, by their last names.
func (r *release) documents(names ...string) (all []entry, err error) {
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			return nil, err
		}
		if strings.HasSuffix(name, ".md") {
			text = r.linkedOnline(text)
		}
		all = append(all, entry{filepath.Base(name), text, 0o644})
	}
	return all, nil
}

func (r *release) write(name string, data []byte) error {
	r.files = append(r.files, name)
	fmt.Printf("%s  %.1f MB\n", filepath.Join(r.out, name), float64(len(data))/1e6)
	return os.WriteFile(filepath.Join(r.out, name), data, 0o644)
}

// sums writes what sha256sum -c reads.
func (r *release) sums() error {
	var b strings.Builder
	for _, name := range slices.Sorted(slices.Values(r.files)) {
		data, err := os.ReadFile(filepath.Join(r.out, name))
		if err != nil {
			return err
		}
		fmt.Fprintf(&b, "%x  %s\n", sha256.Sum256(data), name)
	}
	return r.write("SHA256SUMS", []byte(b.String()))
}
