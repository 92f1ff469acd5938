package repo_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// Whatever an importable module requires is the minimum for its users, even what only its tests need.

// modules returns the directories of all modules, the root's first.
func modules(t *testing.T) []string {
	t.Helper()
	dirs := []string{"."}
	for _, pattern := range []string{"[a-z]*/go.mod", "[a-z]*/*/go.mod"} {
		files, err := filepath.Glob(pattern)
		require.NoError(t, err)
		for _, file := range files {
			dirs = append(dirs, filepath.ToSlash(filepath.Dir(file)))
		}
	}
	return dirs
}

// importable returns the directories of the modules that users import.
func importable(t *testing.T) []string {
	t.Helper()
	return slices.DeleteFunc(modules(t), func(dir string) bool { return within(dir, "bench", "chaos_test", "examples", "test") })
}

// oldestGo is the minor version of the oldest Go that users may have.
const oldestGo = 25

func writeFiles(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
}

// required returns the version that the go.mod in dir names for a module, or for "go".
func required(t *testing.T, dir, module string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, "go.mod"))
	require.NoError(t, err)
	found := regexp.MustCompile(`(?m)^\s*` + regexp.QuoteMeta(module) + ` (\S+)`).FindSubmatch(text)
	require.NotNil(t, found, "%s/go.mod lacks %s", dir, module)
	return string(found[1])
}

const (
	goRedis      = "github.com/redis/go-redis/v9"
	clientGolang = "github.com/prometheus/client_golang"
)

func TestImportableModulesRequireTheOldestGoAndGoRedis(t *testing.T) {
	for _, dir := range importable(t) {
		require.Equal(t, oldestGo, minorOf(required(t, dir, "go")), dir)
		require.Equal(t, "v9.16.0", required(t, dir, goRedis), dir)
	}
}

// Each further version of go-redis makes the gate compile the whole library again.
func TestEveryModuleHasTheOldestGoRedisOrTheNewest(t *testing.T) {
	for _, dir := range modules(t) {
		require.Contains(t, []string{required(t, ".", goRedis), required(t, "test/interop", goRedis)}, required(t, dir, goRedis), dir)
	}
}

// serviceWith returns the directory of a tidy service that uses Redis, Prometheus and testify, but not yet the lock. It
// also imports x/text, whose version Prometheus chooses: Go reads a module's requirements only once the build uses it, and
// those of that version are not the lock's doing.
func serviceWith(t *testing.T, redisVersion string) string {
	t.Helper()
	dir := t.TempDir()
	checkout, err := os.Getwd()
	require.NoError(t, err)
	writeFiles(t, dir, map[string]string{
		"go.mod":       "module example.org/service\ngo 1.25.0",
		"main.go":      `package main; import (_ "` + goRedis + `"; _ "` + clientGolang + `/prometheus/promhttp"; _ "golang.org/x/text/transform"); func main() {}`,
		"main_test.go": `package main; import _ "github.com/stretchr/testify/require"`,
	})
	goCommand(t, "-C", dir, "mod", "edit", "-replace", self+"="+checkout,
		"-require", goRedis+"@"+redisVersion, "-require", clientGolang+"@v1.23.0", "-require", "github.com/stretchr/testify@v1.10.0")
	goCommand(t, "-C", dir, "mod", "tidy")
	return dir
}

func addTheLock(t *testing.T, service string) {
	t.Helper()
	writeFiles(t, service, map[string]string{
		"lock.go": `package main; import (_ "` + self + `"; _ "` + self + `/promredlock"; _ "` + self + `/redlocktest")`,
	})
	goCommand(t, "-C", service, "get", self+"@v0.0.0")
	goCommand(t, "-C", service, "mod", "tidy")
}

// moduleVersions returns the version of Go and of every module in the service's graph, by path.
func moduleVersions(t *testing.T, service string) map[string]string {
	t.Helper()
	versions := map[string]string{"go": required(t, service, "go")}
	for line := range strings.Lines(goCommand(t, "-C", service, "list", "-m", "all")) {
		path, version, _ := strings.Cut(strings.TrimSpace(line), " ")
		versions[path] = version
	}
	return versions
}

func TestAddingTheLockUpgradesNothing(t *testing.T) {
	testmain.Long(t)
	service := serviceWith(t, "v9.17.0")
	before := moduleVersions(t, service)
	addTheLock(t, service)
	for path, version := range moduleVersions(t, service) {
		if old, had := before[path]; had && old != version {
			t.Errorf("%s went from %s to %s", path, old, version)
		}
	}
	goCommand(t, "-C", service, "build", "-o", os.DevNull, ".")
}

// The oldest go-redis needs go-rendezvous, and newer ones do not.
func TestAServiceWithANewerGoRedisGetsNoModuleOfTheOldest(t *testing.T) {
	testmain.Long(t)
	service := serviceWith(t, "v9.22.0")
	addTheLock(t, service)
	for _, name := range []string{"go.mod", "go.sum"} {
		text, err := os.ReadFile(filepath.Join(service, name))
		require.NoError(t, err)
		require.NotContains(t, string(text), "rendezvous", name)
	}
}
