package interop

import (
	"context"
	"crypto/rand"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/go-redsync/redsync/v4"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/locktest"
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
	require.NoError(t, l.InitForce(t.Context()))
	return addrs
}

// run runs a program of one file.
func run(t *testing.T, source string, args ...string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "main.go")
	require.NoError(t, os.WriteFile(file, []byte(source), 0o600))
	cmd := exec.CommandContext(t.Context(), "go", append([]string{"run", file}, args...)...)
	cmd.Env = append(os.Environ(), testmain.BuildFlags())
	out, err := cmd.CombinedOutput()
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
func TestRedsyncReadme_RunsWithOurImports(t *testing.T) {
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

// Old programs, new ones, and the goroutines of one new program fight for one long lock.
func TestOldAndNewNamesContend(t *testing.T) {
	b := newBoth(t, 3)
	var pools []ourredis.Pool
	for _, node := range b.nodes {
		pools = append(pools, ourgoredis.NewPool(node))
	}
	rs := ourredsync.New(pools...)
	defer rs.Close()
	ownValues := ourredsync.WithGenValueFunc(func() (string, error) { return rand.Text(), nil })
	type mutex interface {
		LockContext(ctx context.Context) error
		Unlock() (bool, error)
	}

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var inside atomic.Int32
	var all sync.WaitGroup
	for range 3 {
		for _, m := range []mutex{
			b.theirs.NewMutex("job", redsync.WithExpiry(time.Hour), redsync.WithTries(math.MaxInt)),
			rs.NewMutex("job", ourredsync.WithExpiry(time.Hour), ourredsync.WithTries(math.MaxInt)),
			rs.NewMutex("job", ourredsync.WithExpiry(time.Hour), ourredsync.WithTries(math.MaxInt), ownValues),
		} {
			all.Go(func() {
				for turn := 0; turn < 10 && assert.NoError(t, m.LockContext(ctx)); turn++ {
					assert.Equal(t, int32(1), inside.Add(1))
					b.nodes[0].Ping(ctx) // the work
					inside.Add(-1)
					ok, err := m.Unlock()
					assert.True(t, ok, err)
				}
			})
		}
	}
	all.Wait()
}

// A lock passes between old and new programs by its value, in both directions.
func TestOldAndNewNamesShareAValue(t *testing.T) {
	b := newBoth(t, 1)
	server := b.nodes[0]
	rs := ourredsync.New(ourredsync.Address(server.Options().Addr))
	defer rs.Close()
	succeeds := func(ok bool, err error) {
		t.Helper()
		require.NoError(t, err)
		require.True(t, ok)
	}

	old := b.mutex("job")
	require.NoError(t, old.Lock())
	moved := rs.NewMutex("job", ourredsync.WithValue(old.Value()), ourredsync.WithExpiry(time.Hour))
	succeeds(moved.Extend())
	require.Greater(t, server.PTTL(t.Context(), "job").Val(), time.Until(moved.Until()))
	succeeds(moved.Unlock())

	require.NoError(t, moved.Lock())
	require.Error(t, old.TryLock())
	old = b.theirs.NewMutex("job", redsync.WithValue(moved.Value()), redsync.WithExpiry(2*time.Hour))
	succeeds(old.Extend())
	succeeds(old.Unlock())
	require.NoError(t, rs.NewMutex("job").Lock())
}

// Code that takes nothing but a client is tested on miniredis, whose time passes only when the test says so.
func TestMiniredis(t *testing.T) {
	t.Setenv("REDLOCK_UNSAFE_TEST_MODE", "true")
	server := miniredis.RunT(t)
	client := redis.NewClient(&redis.Options{Addr: server.Addr()})
	defer client.Close()
	rs := ourredsync.New(ourgoredis.NewPool(client))
	defer rs.Close()

	m, next := rs.NewMutex("job", ourredsync.WithExpiry(time.Minute)), rs.NewMutex("job", ourredsync.WithTries(3))
	require.NoError(t, m.TryLock())
	require.ErrorIs(t, next.Lock(), redlock.ErrHeld)
	server.FastForward(59 * time.Second)
	require.Equal(t, "true <nil>", fmt.Sprint(m.Extend()))
	require.Equal(t, time.Minute, server.TTL("job"))
	server.FastForward(time.Minute)
	require.NoError(t, next.Lock())
	require.Equal(t, "false <nil>", fmt.Sprint(m.Valid()))
	require.Equal(t, "true <nil>", fmt.Sprint(rs.NewMutex("job", ourredsync.WithValue(next.Value())).Unlock()))
	require.NoError(t, m.Lock())
	server.FlushAll()
	require.NoError(t, next.TryLock())
	require.Equal(t, "true <nil>", fmt.Sprint(next.Unlock()))
}

func TestBothRedsyncsExcludeEachOtherOnNamesFromData(t *testing.T) {
	b := newBoth(t, 1)
	rs := ourredsync.New(ourgoredis.NewPool(b.nodes[0]))
	defer rs.Close()

	for _, name := range locktest.NamesFromData() {
		theirs, ours := b.mutex(name), rs.NewMutex(name)
		require.NoError(t, theirs.TryLock())
		require.ErrorIs(t, ours.TryLock(), redlock.ErrHeld)
		_, err := theirs.Unlock()
		require.NoError(t, err)

		require.NoError(t, ours.TryLock())
		require.ErrorAs(t, theirs.TryLock(), new(*redsync.ErrTaken))
		_, err = ours.Unlock()
		require.NoError(t, err)
	}
}
