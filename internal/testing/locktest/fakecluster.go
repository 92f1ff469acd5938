package locktest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/memnode"
)

// FailOver makes a node the master of all buckets, with the data of another, in the eyes of the given nodes or of all.
func (f *FakeCluster) FailOver(from, to int, epoch int64, eyes ...int) {
	f.Mems[to].Restore(f.Mems[from].Snapshot())
	f.Mems[to].Promote()
	f.Give(f.Those(from), to, epoch, eyes...)
}

// FakeCluster is a Cluster of in-memory nodes, in which every node has a view of
// its own on who owns what, as real ones do for a while.
type FakeCluster struct {
	Mems    []*memnode.Node
	Before  func(calls []backend.Call) // is called before a batch runs, and may delay it; to be set before the first one
	Rewrite func(text string) string   // changes each reply to CLUSTER NODES; to be set like Before

	mu    sync.Mutex
	views [][cluster.Buckets]fakeOwner // per node
	slow  []time.Duration              // of a node's answer to CLUSTER NODES
	asks  []int                        // how often each was asked
	say   map[int]string               // what a node answers about a bucket instead of serving it
	roles map[int]fakeRole             // of nodes without slots
	Small []int                        // nodes that have a slot in which no bucket lies
	Alias string                       // tells it from another Cluster in a list
}

type fakeOwner struct {
	node  int
	epoch int64
}

type fakeRole struct {
	master string // its id; "" for none
	epoch  int64
}

// ListReplica lets all nodes list one as the replica of another.
func (f *FakeCluster) ListReplica(node, of int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.roles[node] = fakeRole{master: fmt.Sprint("id", of)}
}

// ListDeposed lets all nodes list one as a master that had slots under that epoch.
func (f *FakeCluster) ListDeposed(node int, epoch int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.roles[node] = fakeRole{epoch: epoch}
}

// NewFakeCluster makes n nodes, with the slots spread evenly over the first of them.
func NewFakeCluster(n, masters int) *FakeCluster {
	f := &FakeCluster{
		Mems: MemNodes(n), views: make([][cluster.Buckets]fakeOwner, n),
		slow: make([]time.Duration, n), asks: make([]int, n), say: make(map[int]string), roles: make(map[int]fakeRole),
	}
	for i := range f.views {
		for k := range cluster.Buckets {
			f.views[i][k] = fakeOwner{k * masters / cluster.Buckets, int64(k*masters/cluster.Buckets) + 1}
		}
	}
	return f
}

// FakeAddr returns the address of fake server i. Nothing dials it.
func FakeAddr(i int) string { return fmt.Sprintf("10.0.0.%d:6379", i+1) }

func fakeIndex(addr string) int {
	var i int
	_, _ = fmt.Sscanf(addr, "10.0.0.%d:6379", &i)
	return i - 1
}

// Give makes a node the owner of buckets, in the eyes of the given nodes, or of all.
func (f *FakeCluster) Give(buckets []int, to int, epoch int64, eyes ...int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range f.views {
		if len(eyes) > 0 && !slices.Contains(eyes, i) {
			continue
		}
		for _, k := range buckets {
			f.views[i][k] = fakeOwner{to, epoch}
		}
	}
}

// Migrate moves buckets to a node as a resharding does: with their keys, and under a new epoch.
func (f *FakeCluster) Migrate(buckets []int, to int) {
	f.mu.Lock()
	var epoch int64
	view := f.views[to]
	f.mu.Unlock()
	for _, o := range view {
		epoch = max(epoch, o.epoch)
	}
	for _, k := range buckets {
		f.Mems[view[k].node].MoveTo(f.Mems[to], cluster.BucketTags()[k])
	}
	f.Give(buckets, to, epoch+1)
}

// Those are the buckets for which a node owns them, in its own eyes.
func (f *FakeCluster) Those(node int) (ks []int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for k, o := range f.views[node] {
		if o.node == node {
			ks = append(ks, k)
		}
	}
	return ks
}

// Asked is how often a node was asked for its view.
func (f *FakeCluster) Asked(i int) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.asks[i]
}

// Delay is how long a node takes to say who owns what.
func (f *FakeCluster) Delay(i int, d time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.slow[i] = d
}

// Refuse makes a bucket answer with the given words; "" ends it.
func (f *FakeCluster) Refuse(k int, words string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.say[k] = words
}

// members is CLUSTER NODES of one node. A node that owns nothing is a master too, unless ListReplica has named it.
func (f *FakeCluster) members(i int, timeout time.Duration) (string, error) {
	f.mu.Lock()
	f.asks[i]++
	slow := f.slow[i]
	f.mu.Unlock()
	time.Sleep(min(slow, timeout))
	if slow >= timeout {
		return "", os.ErrDeadlineExceeded
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	var b strings.Builder
	for j := range f.Mems {
		flags, slots, epoch := "master", "", f.roles[j].epoch
		if f.roles[j].master != "" {
			flags = "slave"
		}
		if j == i {
			flags = "myself," + flags
		}
		for k, o := range f.views[i] {
			if o.node == j {
				slots += fmt.Sprintf(" %d-%d", 256*k, 256*k+255)
				epoch = max(epoch, o.epoch)
			}
		}
		if slices.Contains(f.Small, j) {
			slots += fmt.Sprint(" ", 1+j)
		}
		fmt.Fprintf(&b, "id%d %s@16379 %s %s 0 0 %d connected%s\n", j, FakeAddr(j), flags, cmp.Or(f.roles[j].master, "-"), epoch, slots)
	}
	if f.Rewrite != nil {
		return f.Rewrite(b.String()), nil
	}
	return b.String(), nil
}

// Dial connects to the member at an address.
func (f *FakeCluster) Dial(ctx context.Context, addr string, timeout time.Duration) (backend.Conn, error) {
	i := fakeIndex(addr)
	conn, err := f.Mems[i].Dialer().Dial(ctx, timeout)
	if err != nil {
		return nil, err
	}
	return Intercept(conn, func(calls []backend.Call, replies []backend.Reply, next Run) error {
		return f.serve(i, timeout, calls, replies, next)
	}), nil
}

// Listen subscribes at the member at an address.
func (f *FakeCluster) Listen(ctx context.Context, addr, channel string, timeout time.Duration) (backend.Subscription, error) {
	return f.Mems[fakeIndex(addr)].Dialer().(backend.Listener).Listen(ctx, channel, timeout)
}

// serve runs a batch on a node that answers for its own buckets only.
func (f *FakeCluster) serve(node int, timeout time.Duration, calls []backend.Call, replies []backend.Reply, next Run) error {
	if f.Before != nil {
		f.Before(calls)
	}
	var mine []backend.Call
	var where []int
	for i := range calls {
		key := calls[i].Key + calls[i].SealKey
		if key != "" {
			if err := f.redirect(node, key); err != nil {
				replies[i] = backend.Reply{Code: backend.Error, Err: err}
				continue
			}
		}
		mine, where = append(mine, calls[i]), append(where, i)
	}
	got := make([]backend.Reply, len(mine))
	err := next(mine, got)
	for j, i := range where {
		replies[i] = got[j]
		if calls[i].Op == backend.Members && err == nil {
			replies[i] = backend.Reply{Code: backend.OK}
			replies[i].Value, err = f.members(node, timeout)
		}
		if replies[i].Facts != nil {
			replies[i].Facts.Mode = "cluster"
		}
	}
	return err
}

// redirect is what a node says of a key that it does not serve.
func (f *FakeCluster) redirect(node int, key string) error {
	var k int
	_, _ = fmt.Sscanf(key, "{b%d-", &k)
	f.mu.Lock()
	defer f.mu.Unlock()
	if words := f.say[k]; words != "" {
		return errors.New(words)
	}
	if o := f.views[node][k]; o.node != node {
		return fmt.Errorf("MOVED %d %s", 256*k, FakeAddr(o.node))
	}
	return nil
}

// Votes are Nodes over the fake, known by the given of its nodes.
func (f *FakeCluster) Votes(votes int, seeds ...int) []redlock.Node {
	c := &cluster.Cluster{Votes: votes, Wire: f}
	if len(seeds) == 0 {
		seeds = []int{0}
	}
	for _, i := range seeds {
		c.Addrs = append(c.Addrs, FakeAddr(i))
	}
	nodes := ClusterVotes(c)
	for i := range nodes {
		SetAddress(&nodes[i], nodes[i].String()+f.Alias)
	}
	return nodes
}

// OverFake makes a Locker over Nodes, which ends with the test.
func OverFake(t *testing.T, nodes []redlock.Node, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	l, err := redlock.New(nodes, append([]redlock.Option{redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second)}, opts...)...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// ClusterVotes returns the nodes that are the votes of a Cluster.
func ClusterVotes(c *cluster.Cluster) (nodes []redlock.Node) {
	for i := range c.Votes {
		nodes = append(nodes, redlock.NodeOver(&cluster.Vote{Cluster: c, Index: i}))
	}
	return nodes
}

// ClusterQuarantine is the quarantine of a Cluster's bucket with WithMaxTTL(1 s).
const ClusterQuarantine = 15010 * time.Millisecond

// NameInBucket is a name that falls into a bucket, with one vote.
func NameInBucket(t *testing.T, k int) string {
	t.Helper()
	for c := 'a'; c < 'a'+10_000; c++ {
		if cluster.BucketFor(DefaultPrefix+string(c), 0, 1) == k {
			return string(c)
		}
	}
	t.Fatal("no name")
	return ""
}
