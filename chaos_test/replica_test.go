package chaos_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

const sealKey = "redlock:seal:lock:"

// A master becomes the replica of a lagging copy, and then a master again. It has lost the lock, but a connected client
// sees no sign of that: the connection and its CLIENT ID remain, the run_id is the same, and the copied data has the
// expected seal. Only master_replid has changed. A client that checked the seal alone would acquire the held lock.
func TestReplicaOfALaggingCopyAndBack(t *testing.T) {
	testmain.Long(t)
	for _, n := range []int{1, 3} {
		t.Run(fmt.Sprintf("N=%d", n), func(t *testing.T) {
			t.Parallel()
			laggingCopy(t, n)
		})
	}
}

func laggingCopy(t *testing.T, n int) {
	const ttl = 8 * time.Second // the lease must outlast the replication
	_, addrs := startServers(t, n+1)
	copied := addrs[n]
	addrs = addrs[:n]

	// The timeout is long, or a node on a busy machine would be reported as silent rather than as quarantined.
	opts := append(settings(ttl), redlock.WithoutRenewal(), redlock.WithNodeTimeout(2*time.Second))
	node := admin(t, addrs[0])
	replica := admin(t, copied)

	// The copy gets the seal, and is detached before the lock is acquired. It is attached before the seal is written,
	// because a master's first replica changes its master_replid.
	follow(t, replica, addrs[0])
	initNodes(t, addrs, opts...)
	eventually(t, 5*time.Second, "the seal on the copy", func() bool { return get(t, replica, sealKey) != "" })
	command(t, replica, "replicaof", "no", "one")

	holder := newLocker(t, addrs, opts...)
	rival := newLocker(t, addrs, opts...)
	lease, err := holder.Acquire(t.Context(), "n")
	if err != nil {
		t.Fatal(err)
	}
	awaitEveryNode(t, addrs, lease)
	if _, err := rival.TryAcquire(t.Context(), "n"); !errors.Is(err, redlock.ErrHeld) {
		t.Fatalf("the rival before the fault: %v, want ErrHeld", err)
	}

	if n == 3 {
		// Leave the key only on nodes 0 and 1, as if node 2 had been down. Node 0 now decides the rival's quorum.
		command(t, admin(t, addrs[2]), "del", "lock:n")
	}
	before := clientIDs(t, node)
	seal := get(t, node, sealKey)

	follow(t, node, copied)
	command(t, node, "replicaof", "no", "one")

	// The test proves something only if the node has lost the lock, but kept its seal and its connections.
	if got := get(t, node, "lock:n"); got != "" {
		t.Fatalf("the node still has the lock (%s)", got)
	}
	if got := get(t, node, sealKey); got != seal || seal == "" {
		t.Fatalf("the seal changed from %q to %q", seal, got)
	}

	// A connection on which a Locker read the node's list may have come or gone. The two main connections must remain.
	after := clientIDs(t, node)
	stayed := slices.DeleteFunc(slices.Clone(before), func(id string) bool { return !slices.Contains(after, id) })
	if len(stayed) < 2 {
		t.Fatalf("the clients' connections changed from %v to %v", before, after)
	}

	_, err = rival.TryAcquire(t.Context(), "n")
	if err == nil {
		t.Fatalf("two holders: the node voted with a seal from before its change of role; the first says %v", lease.Err())
	}

	// Of three nodes, the two others have voted, and one of them for the holder, so the error is ErrHeld.
	want := map[int]error{1: redlock.ErrNoQuorum, 3: redlock.ErrHeld}[n]
	if !errors.Is(err, want) || !errors.Is(err, redlock.ErrQuarantined) {
		t.Errorf("the rival was refused with %v, want %v and quarantine", err, want)
	}
	if got := get(t, node, "lock:n"); got != "" {
		eventually(t, time.Second, "the refused attempt is undone", func() bool { return get(t, node, "lock:n") == "" })
	}

	// The wait allows for the long quarantine, 12 s more, since a client that reconnects sees a promoted replica.
	second, err := rival.Acquire(t.Context(), "n", redlock.WithWait(30*time.Second))
	if err != nil {
		t.Fatalf("the rival's turn: %v", err)
	}
	late := time.Since(lease.Until())
	t.Logf("second holder %v after the end of the first", late)
	if late < 0 {
		t.Errorf("two holders: the second %v before the end of the first", -late)
	}

	if err := second.Release(t.Context()); err != nil {
		t.Errorf("Release: %v", err)
	}
	_ = lease.Release(t.Context()) // fails, since the lease has expired
}

// awaitEveryNode waits until all nodes have the lease's key. Acquire returns at a quorum: if a rival reached the
// last node first, the lease would lack that node, and deleting one more key would take its quorum away.
func awaitEveryNode(t *testing.T, addrs []string, lease *redlock.Lease) {
	t.Helper()
	for _, addr := range addrs {
		c := admin(t, addr)
		eventually(t, 2*time.Second, "the lock on every node", func() bool { return get(t, c, "lock:n") == lease.Token() })
	}
}

// follow makes a server the replica of another, and waits for the data.
func follow(t *testing.T, c *redis.Client, master string) {
	t.Helper()
	host, port, err := net.SplitHostPort(master)
	if err != nil {
		t.Fatal(err)
	}

	command(t, c, "replicaof", host, port)
	eventually(t, 10*time.Second, "a replica in step", func() bool {
		info, err := c.Info(t.Context(), "replication").Result()
		return err == nil && strings.Contains(info, "master_link_status:up")
	})
}

func command(t *testing.T, c *redis.Client, args ...any) {
	t.Helper()
	if err := c.Do(t.Context(), args...).Err(); err != nil {
		t.Fatalf("%v: %v", args, err)
	}
}

// get returns a key's value, or "" if the key does not exist.
func get(t *testing.T, c *redis.Client, key string) string {
	t.Helper()
	v, err := c.Get(context.WithoutCancel(t.Context()), key).Result()
	if err != nil && !errors.Is(err, redis.Nil) {
		t.Fatal(err)
	}
	return v
}

// clientIDs returns the ids of the Lockers' connections to a server.
func clientIDs(t *testing.T, c *redis.Client) []string {
	t.Helper()
	list, err := c.ClientList(t.Context()).Result()
	if err != nil {
		t.Fatal(err)
	}

	var ids []string
	for line := range strings.Lines(list) {
		if strings.Contains(line, " name=redlock ") {
			ids = append(ids, strings.Fields(line)[0])
		}
	}

	if len(ids) == 0 {
		t.Fatalf("no connection of a lock client in %q", list)
	}
	slices.Sort(ids)
	return ids
}
