package interop

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	ourredsync "github.com/redlock-go/redlock/redsync"
	ourredis "github.com/redlock-go/redlock/redsync/redis"
	ourgoredis "github.com/redlock-go/redlock/redsync/redis/goredis/v9"
)

// What docs/redsync.md replaces in the imports, and by what.
const (
	theirPath = "github.com/go-redsync/redsync/v4"
	ourPath   = "github.com/redlock-go/redlock/redsync"
)

// initialised starts servers on which nobody holds a lock.
func initialised(t *testing.T, n int) (addrs []string) {
	t.Helper()
	for range n {
		addrs = append(addrs, startRedis(t))
	}
	nodes, err := redlock.ParseNodes(addrs...)
	require.NoError(t, err)
	l, err := redlock.New(nodes, redlock.WithKeyPrefix(""))
	require.NoError(t, err)
	defer l.Close()
	require.NoError(t, l.Init(t.Context()))
	return addrs
}

// run runs a program of one file.
func run(t *testing.T, source string, args ...string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "main.go")
	require.NoError(t, os.WriteFile(file, []byte(source), 0o600))
	out, err := exec.CommandContext(t.Context(), "go", append([]string{"run", file}, args...)...).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return string(out)
}

// A program that changes nothing but its imports does what it did.
func TestOnlyImportsChange(t *testing.T) {
	testmain.Long(t)
	source, err := os.ReadFile("testdata/program.go")
	require.NoError(t, err)
	before := run(t, string(source), initialised(t, 3)...)
	after := run(t, strings.ReplaceAll(string(source), theirPath, ourPath), initialised(t, 3)...)
	require.Equal(t, before, after)
}

// The program of redsync's own README, as it stands in the module.
func TestTheirReadme(t *testing.T) {
	testmain.Long(t)
	dir, err := exec.CommandContext(t.Context(), "go", "list", "-m", "-f", "{{.Dir}}", theirPath).Output()
	require.NoError(t, err)
	readme, err := os.ReadFile(filepath.Join(strings.TrimSpace(string(dir)), "README.md"))
	require.NoError(t, err)
	program := regexp.MustCompile("(?s)```go\n(.*?)```").FindSubmatch(readme)
	require.NotNil(t, program)
	source := strings.ReplaceAll(string(program[1]), theirPath, ourPath)
	require.Contains(t, source, "localhost:6379")
	require.Empty(t, run(t, strings.ReplaceAll(source, "localhost:6379", initialised(t, 1)[0])))
}

// Programs move one after the other: those with redsync's names over this lock, and those that still have
// redsync, keep each other out.
func TestOldAndNewNamesExcludeEachOther(t *testing.T) {
	sizes(t, func(t *testing.T, b *both) {
		var pools []ourredis.Pool
		for _, node := range b.nodes {
			pools = append(pools, ourgoredis.NewPool(node))
		}
		rs := ourredsync.New(pools...)
		defer rs.Close()
		moved, old := rs.NewMutex("job"), b.mutex("job")
		require.NoError(t, old.Lock())
		var taken *ourredsync.ErrTaken
		require.ErrorAs(t, moved.TryLock(), &taken)
		ok, err := old.Unlock()
		require.NoError(t, err)
		require.True(t, ok)
		require.NoError(t, moved.Lock())
		require.Error(t, old.TryLock())
		ok, err = moved.Unlock()
		require.NoError(t, err)
		require.True(t, ok)
		require.NoError(t, old.Lock())
		_, err = old.Unlock()
		require.NoError(t, err)
	})
}
