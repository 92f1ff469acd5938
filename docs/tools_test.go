package docs

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// offline begins a script in which Go takes modules from its cache alone.
const offline = "set -e\nexport GOPROXY=off GONOPROXY=none GOSUMDB=off GOWORK=off\n"

// needs skips the test on a machine where a command that looks for something fails. In the gate it fails instead.
func needs(t *testing.T, what, command string) {
	t.Helper()
	testmain.NeedCommand(t, what, offline+command)
}

// changed replaces old texts by new ones. Each must be there, or the test would touch what is not its own.
func changed(t *testing.T, text string, pairs ...string) string {
	t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		require.Contains(t, text, pairs[i])
	}
	return strings.NewReplacer(pairs...).Replace(text)
}

func write(t *testing.T, path, text string) {
	t.Helper()
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
}

func checkout(t *testing.T) string {
	t.Helper()
	dir, err := os.Getwd()
	require.NoError(t, err)
	return dir
}

// overlay returns a flag that makes Go build with some changes to a file.
func overlay(t *testing.T, file string, pairs ...string) string {
	t.Helper()
	dir := t.TempDir()
	write(t, dir+"/source", changed(t, page(t, file), pairs...))
	write(t, dir+"/overlay", fmt.Sprintf(`{"Replace": {%q: %q}}`, filepath.Join(checkout(t), file), dir+"/source"))
	return "-overlay=" + dir + "/overlay"
}

// The lines that TestReadme and TestGettingStarted leave out put the command into the PATH.
func TestGoInstall(t *testing.T) {
	testmain.Long(t)
	dir := t.TempDir()
	own := offline + "export GOMODCACHE=\"$(go env GOMODCACHE)\"\nexport GOPATH=" + dir + " GOBIN=" + dir + "/bin\n"
	for _, path := range []string{"README.md", "docs/getting-started.md"} {
		lines := regexp.MustCompile(`(?m)^(go install|export PATH).*\n`).FindAllString(page(t, path), -1)
		require.Len(t, lines, 2, path)
		require.Regexp(t, `(?m)^redlock \S+`, sh(t, dir, "", own+strings.Join(lines, "")+`"${PATH##*:}/redlock" version`))
	}
}

// importing runs a block in a new module that imports some packages, and builds that. The module
// in the folder like has the same dependencies.
func importing(like string, packages ...string) func(*testing.T, string) {
	return func(t *testing.T, lines string) {
		t.Helper()
		needs(t, "the nested modules' dependencies", "go -C "+like+" list -deps .")
		if strings.Contains(lines, "sed -i") {
			needs(t, "GNU sed", "sed --version")
		}
		dir := t.TempDir()
		write(t, dir+"/user.go", "package user\nimport _ \""+strings.Join(packages, "\"\nimport _ \"")+"\"\n")
		// The cache may lack what only the tests of dependencies import: -e goes on without it.
		lines = changed(t, lines, "/path/to/checkout", "'"+checkout(t)+"'", "go mod tidy", "go mod tidy -e")
		sh(t, dir, dir, offline+"go mod init example.org/user\n"+lines+"go build .")
	}
}

// release runs lines that make a release, and returns the folder that has it in bin/release. "All
// systems" are one here, since each takes a build of the standard library. Without optimization that takes half the time.
func release(t *testing.T, lines string) string {
	t.Helper()
	needs(t, "the nested modules' dependencies", "go -C .ci/release list -deps .")
	dir := t.TempDir()
	flags := overlay(t, ".ci/release/main.go", `"bin/release"`, `os.Getenv("RELEASE_TO")`, `"GOFLAGS="`, `"GOFLAGS='-gcflags=all=-dwarf=false -l -N'"`,
		"slices.Clone(targets)", "slices.Clone(targets[:1])")
	sh(t, dir, "", offline+lines, "GOFLAGS="+os.Getenv("GOFLAGS")+" "+flags, "RELEASE_TO="+dir+"/bin/release", "VERSION=v0.0.1", "SOURCE_DATE_EPOCH=1")
	return dir
}

func runRelease(t *testing.T, lines string) {
	t.Helper()
	testmain.NeedProgram(t, "sha256sum")
	dir := release(t, lines)
	sh(t, dir, dir+"/bin/release", "set -e\nsha256sum -c SHA256SUMS\nls redlock_*_amd64.deb redlock_*.image.tar\ntar -xzf redlock_*_linux_*.tar.gz redlock share")
}

// runService has systemctl enable the unit under a root of its own. No systemd runs there, so the
// test stands in for --now: it starts what the enabled unit says.
func runService(t *testing.T, lines string) {
	t.Helper()
	testmain.NeedProgram(t, "systemctl")
	f := newFleet(t)
	write(t, f.dir+"/redlock.env", f.address.Replace(page(t, "deploy/systemd/redlock.env")))
	write(t, f.dir+"/scheduler.service", changed(t, page(t, "deploy/systemd/scheduler.service"), "/usr/local/bin/scheduler", "echo it leads"))
	const start = `unit=etc/systemd/system/$(ls etc/systemd/system/multi-user.target.wants)
set -a
. ".$(sed -n 's/^EnvironmentFile=//p' "$unit")"
redlock init --force
$(sed -n 's|^ExecStart=/usr/bin/||p' "$unit")`
	lines = changed(t, lines, " /etc/", " etc/", "systemctl ", `systemctl --root "$PWD" `, "--now ", "")
	require.Contains(t, f.follow(t, "mkdir -p etc/systemd/system\n"+lines+start), "it leads\n")
}

// runCapacity measures briefly, with few leases and waiters, and patience for a busy machine. It looks at no figure.
func runCapacity(t *testing.T, lines string) {
	t.Helper()
	testmain.NeedRedis(t)
	needs(t, "the nested modules' dependencies", "go -C bench list -deps .")
	flags := overlay(t, "bench/capacity.go",
		"load: 5 * time.Second, leases: 5000, ttl: 3 * time.Second", "load: time.Second / 10, leases: 20, ttl: 10 * time.Second",
		"waiting: 200, permits: 100, settle: 2 * time.Second, window: 6 * time.Second", "waiting: 4, permits: 3, settle: time.Second / 10, window: time.Second / 10",
		"redlock.WithTTL(c.ttl)", "redlock.WithTTL(c.ttl), redlock.WithNodeTimeout(c.ttl)",
		"renewals == 0", "false") // none is due so soon; TestCapacity of the bench counts them
	require.Contains(t, sh(t, t.TempDir(), "", offline+lines, testmain.BuildFlags()+" "+flags), "so a core of Redis carries at most")
}
