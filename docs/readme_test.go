package docs

import (
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// The README's commands print what it says. TestReadmeProgram, TestReadmeChaosTest and TestGoInstall run the lines that need Go.
func TestReadme(t *testing.T) {
	server := redistest.Start(t, 1, redisproc.Options{})[0]
	out := shell(t, "README.md", "localhost:6379", server.Addr(), "go run ./cmd/redlock", "redlock",
		"redlock init", "redlock init --force") // TestGettingStarted waits for the quarantine
	require.Regexp(t, `(?s)^200 buyers want the last 50 items.*OVERSOLD.*in memory +50 +50 +exact +0\n.*was killed`, out)
	require.Regexp(t, `\ninitialized: the nodes are sealed\none host at a time\nonce a day\n$`, out)
}

// readmeProgram is the README's only block of Go.
func readmeProgram(t *testing.T) string {
	t.Helper()
	blocks := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(page(t, "README.md"), -1)
	require.Len(t, blocks, 1)
	return blocks[0][1]
}

func TestReadmeShowsTheFirstExample(t *testing.T) {
	_, program, _ := strings.Cut(page(t, "examples/first/main.go"), "\n") // without the package's comment
	require.Equal(t, program, readmeProgram(t))
}

// constructorOf returns the call of redlock.New under a heading of topologies.md.
func constructorOf(t *testing.T, heading string) string {
	t.Helper()
	call := regexp.MustCompile("(?s)\n## " + heading + "\n.*?(redlock\\.New\\(.*?)\n```").FindStringSubmatch(page(t, "docs/topologies.md"))
	require.NotNil(t, call, heading)
	return call[1]
}

// A reader pastes the program into a new module, gets the library as the README says, and adapts the program by the guide
// and the topologies. It runs on servers that were never initialised, waits as long as they say, and acquires the lock.
func TestReadmeProgram(t *testing.T) {
	testmain.Long(t)
	needs(t, "the library's dependencies", "go list -deps ./examples/first")
	const (
		plainClient = `redis.NewClient(&redis.Options{Addr: "localhost:6379"})`
		constructor = "redlock.New(redlock.Universal(rdb))"
		ownTTL      = "redlock.WithTTL(30*time.Second)"
	)
	require.Contains(t, page(t, "docs/service.md"), ownTTL)

	servers := redistest.Start(t, 3, redisproc.Options{})
	plain, cache, primary := servers[0], servers[1], servers[2]
	group, err := redisproc.StartGroup(t.Context(), "mymaster", 1, 3)
	require.NoError(t, err)
	t.Cleanup(func() { _ = group.Close() })
	cluster, err := redisproc.StartCluster(t.Context(), 3, 0)
	require.NoError(t, err)
	t.Cleanup(func() { _ = cluster.Close() })

	readers := []struct {
		name    string
		changes []string
		wait    time.Duration
	}{
		{"plain", []string{"localhost:6379", plain.Addr()}, 12 * time.Second},
		{"cache", []string{"localhost:6379", cache.Addr(), constructor, constructorOf(t, "A cache")}, 12 * time.Second},
		{"primary", []string{"localhost:6379", primary.Addr(), constructor, constructorOf(t, "Managed primary")}, 24 * time.Second},
		{"cluster", []string{plainClient, fmt.Sprintf("redis.NewClusterClient(&redis.ClusterOptions{Addrs: %#v})", cluster.Addrs())}, 24 * time.Second},
		{"sentinel", []string{
			plainClient, fmt.Sprintf(`redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "mymaster", SentinelAddrs: %#v})`, group.Addrs()),
			"\t})\n", "\t}, " + ownTTL + ")\n",
			`"log"`, `"log"; "time"`,
		}, 12 * time.Second}, // the rest of the long quarantine has passed since the group's start
	}
	dir := t.TempDir()
	script := offline + "go mod init example.org/first\n" + changed(t, shellBlocks(page(t, "README.md"))[1].lines, "/path/to/checkout", "'"+checkout(t)+"'")
	for _, r := range readers {
		write(t, dir+"/"+r.name+".go", changed(t, readmeProgram(t), r.changes...))
		script += "go build -ldflags=-w " + r.name + ".go\n"
	}
	sh(t, dir, dir, script)

	keepFull(t, redistest.Admin(t, cache))
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute) // a program that cannot lock would wait for ever
	defer cancel()
	var programs sync.WaitGroup
	for _, r := range readers {
		programs.Go(func() {
			start := time.Now()
			out, err := exec.CommandContext(ctx, dir+"/"+r.name).CombinedOutput()
			if err != nil {
				t.Errorf("%s: %v: %s", r.name, err, out)
				return
			}
			assert.Contains(t, string(out), "sending invoice 42\n", r.name)
			assert.Greater(t, time.Since(start), r.wait, r.name)
		})
	}
	programs.Wait()
}

// keepFull makes a server a full cache that evicts several times a second, until the test ends.
func keepFull(t *testing.T, cache *redis.Client) {
	t.Helper()
	ctx := t.Context()
	require.NoError(t, cache.ConfigSet(ctx, "maxmemory-policy", "volatile-lru").Err())
	require.NoError(t, cache.ConfigSet(ctx, "maxmemory", "4mb").Err())

	written, value := 0, strings.Repeat("x", 20<<10)
	add := func() error {
		written++
		return cache.Set(ctx, fmt.Sprint("page:", written), value, time.Hour).Err()
	}
	for redistest.Info(cache.Info(ctx, "stats").Val(), "evicted_keys") == "0" {
		require.NoError(t, add())
	}

	var writer sync.WaitGroup
	t.Cleanup(writer.Wait)
	writer.Go(func() {
		ticks := time.NewTicker(100 * time.Millisecond)
		defer ticks.Stop()
		for ; ctx.Err() == nil; <-ticks.C {
			_ = add() // fails only as the test ends
		}
	})
}

// The commands of the README's section "Chaos-test your own code" run, and find no bugs in the worker.
func TestReadmeChaosTest(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	blocks := shellBlocks(page(t, "README.md"))
	i := slices.IndexFunc(blocks, func(b shellBlock) bool { return b.heading == "Chaos-test your own code" })
	require.NotEqual(t, -1, i)
	dir := withRedlock(t)
	out := sh(t, dir, "", offline+changed(t, blocks[i].lines, "bin/worker", dir+"/worker"), testmain.BuildFlags(), "TMPDIR="+t.TempDir())
	require.Contains(t, out, "bugs     none found in")
}

// A reader's wrapper gives the work its caller's context, which has no lease. The example reports that as two holders.
func TestReadmeChaosTestFindsAWrongContext(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	dir := withRedlock(t)
	write(t, dir+"/worker.go", changed(t, page(t, "examples/chaostest/main.go"),
		"= lease.Context(),", "= ctx,"))
	script := "go build -o " + dir + "/worker " + dir + "/worker.go\n" +
		"redlock chaos --self-hosted 1 --scenario pause --ttl 4s -- " + dir + "/worker || true"
	require.Contains(t, sh(t, dir, "", offline+script, testmain.BuildFlags(), "TMPDIR="+t.TempDir()), "VIOLATED in pause")
}

// The README's table of faults is a summary of the measured one, in which a time stands for no run with two holders.
func TestStyleReadmeHasTheMeasuredFaults(t *testing.T) {
	measuredAs := map[string][]string{
		"The holder is paused": {"`pause` one", "`cut-off` one", "`crash` one"},
		"Redis restarts":       {"`restart` one"},
		"Sentinel promotes":    {"`failover` a Sentinel group"},
		"A Cluster promotes":   {"`failover` a Cluster of three"},
		"Redis evicts":         {"`eviction` one"},
		"The server's clock":   {"`clock-jump` one"},
		"Somebody deletes":     {"`delete-key` one"},
	}

	measured := make(map[string][]string)
	for _, row := range table(page(t, "docs/chaos-testing.md"), "^`") {
		for i, cell := range row {
			if strings.HasSuffix(cell, " s") {
				row[i] = "0"
			}
		}
		measured[row[0]+" "+row[1]] = row[2:]
	}

	for fault, scenarios := range measuredAs {
		rows := table(page(t, "README.md"), "^"+fault)
		require.Len(t, rows, 1, fault)
		for _, scenario := range scenarios {
			require.Equal(t, measured[scenario], rows[0][1:], scenario)
		}
	}
}
