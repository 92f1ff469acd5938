package docs

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// snippetProgram surrounds the functions that the snippets become. It runs the one that its first argument numbers.
const snippetProgram = `package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
)

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	i, _ := strconv.Atoi(os.Args[1])
	if err := snippets[i](ctx); err != nil {
		log.Fatal(err)
	}
}

// lockOnce does not wait, so it fails during a quarantine.
func lockOnce(ctx context.Context, locker *redlock.Locker) error {
	return locker.Do(ctx, "job", func(ctx context.Context) error {
		fmt.Printf("locked on %%d nodes\n", len(locker.Health(ctx).Nodes))
		return nil
	}, redlock.WithWait(0), redlock.WithQuorumWait(0))
}

// overfill writes more than the cache can hold.
func overfill(ctx context.Context, rdb *redis.Client) {
	for i := range 100 {
		rdb.Set(ctx, fmt.Sprint("page:", i), strings.Repeat("x", 50_000), time.Hour)
	}
}

var snippets = []func(context.Context) error{
%s}
`

// Each Go snippet of deploying.md and topologies.md, followed by the one that calls Init, acquires a lock on the servers
// that it is for. They are one program, because linking takes longer than all the rest.
func TestDeploymentSnippets(t *testing.T) {
	testmain.Long(t)
	cache := redistest.Start(t, 1, redisproc.Options{Args: []string{"--maxmemory", "4mb", "--maxmemory-policy", "volatile-lru"}})[0]
	addrs := startDeployments(t)
	addrs["cache:6379"] = cache.Addr()
	cases := []struct {
		has, then string
		nodes     int
	}{
		{"redlock.Sentinel(", "", 1},
		{"redis:6379", "", 1},
		{"redis3:6379", "", 3},
		{"redis.NewFailoverClient(", "", 1},
		{"redis.NewClusterClient(", "", 3},
		{"redlock.Endpoint(", "", 1},
		{"redlock.WithCacheMode(", "overfill(ctx, rdb)\n", 1},
	}
	snippets := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(page(t, "docs/deploying.md")+page(t, "docs/topologies.md"), -1)
	require.Len(t, snippets, 1+len(cases), "a new snippet needs a case")
	initialize := changed(t, snippets[0][1], "locker.Init(", "locker.InitForce(") // saves a quarantine in each case

	var functions strings.Builder
	for i, c := range cases {
		require.Contains(t, snippets[1+i][1], c.has)
		snippet := regexp.MustCompile(`"[^"]+:\d+"`).ReplaceAllStringFunc(snippets[1+i][1], func(quoted string) string {
			name := strings.Trim(quoted, `"`)
			require.Contains(t, addrs, name, "the test has no such server")
			return strconv.Quote(addrs[name])
		})
		snippet = changed(t, snippet, "redlock.New(", "patiently(") + "if err != nil {\nreturn err\n}\ndefer locker.Close()\n"
		fmt.Fprintf(&functions, "func(ctx context.Context) error {\n%s%s%sreturn lockOnce(ctx, locker)\n},\n", snippet, initialize, c.then)
	}
	const patiently = `
// patiently is redlock.New with a node timeout that a busy machine does not reach.
func patiently(nodes []redlock.Node, opts ...redlock.Option) (*redlock.Locker, error) {
	return redlock.New(nodes, append(opts, redlock.WithNodeTimeout(2*time.Second))...)
}
`
	dir := t.TempDir()
	write(t, dir+"/main.go", fmt.Sprintf(snippetProgram, functions.String())+patiently)
	sh(t, dir, "", offline+"go build -o '"+dir+"/snippets' '"+dir+"/main.go'", testmain.BuildFlags())
	for i, c := range cases {
		said := sh(t, dir, dir, fmt.Sprintf("snippets %d", i), "REDIS_PASSWORD=", "SENTINEL_PASSWORD=")
		require.Contains(t, said, fmt.Sprintf("locked on %d nodes\n", c.nodes), c.has)
	}
	require.NotEqual(t, "0", redistest.Info(redistest.Admin(t, cache).Info(t.Context(), "stats").Val(), "evicted_keys"))
}

// startDeployments starts plain servers, a Sentinel group and a Cluster. It returns their addresses by those that the
// snippets use.
func startDeployments(t *testing.T) map[string]string {
	t.Helper()
	plain := redistest.Start(t, 5, redisproc.Options{})
	group, err := redisproc.StartGroup(t.Context(), "mymaster", 1, 3)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, group.Close()) })
	require.NoError(t, group.Calm(t.Context()))
	cluster, err := redisproc.StartCluster(t.Context(), 3, 0)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, cluster.Close()) })
	require.NoError(t, cluster.Calm(t.Context()))

	addrs := map[string]string{"primary.example.com:6379": plain[3].Addr(), "redis:6379": plain[4].Addr()}
	for i := range 3 {
		addrs[fmt.Sprintf("redis%d:6379", i+1)] = plain[i].Addr()
		addrs[fmt.Sprintf("sentinel%d:26379", i+1)] = group.Addrs()[i]
		addrs[fmt.Sprintf("cluster%d:6379", i+1)] = cluster.Addrs()[i]
	}
	return addrs
}
