package chaos_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/runclock"
)

// newLocker makes a Locker that is closed with the test.
func newLocker(t *testing.T, addrs []string, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	l, err := redlock.New(masters(addrs), opts...)
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		if err := l.Close(); err != nil {
			t.Errorf("Close: %v", err)
		}
	})
	return l
}

// initNodes seals new nodes, so that they vote without a quarantine. That needs an answer from every node and is not
// under test here, so it gets a long timeout: the machine may be busy starting containers.
func initNodes(t *testing.T, addrs []string, opts ...redlock.Option) {
	t.Helper()
	opts = append(slices.Clone(opts), redlock.WithNodeTimeout(5*time.Second))
	if err := newLocker(t, addrs, opts...).InitForce(t.Context()); err != nil {
		t.Fatalf("Init: %v", err)
	}
}

// admin returns a plain client of one node, with which a test reads keys and injects faults.
func admin(t *testing.T, addr string) *redis.Client {
	t.Helper()
	c := redis.NewClient(&redis.Options{Addr: addr, MaxRetries: -1, DialerRetries: 1, Protocol: 2, PoolSize: 1, DisableIdentity: true})
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// lockKeys returns the keys of locks on a node. It leaves out the node's own keys: the seal, the seal's origin, the
// quarantine, and the lists of nodes that clients have reported.
func lockKeys(ctx context.Context, c *redis.Client) ([]string, error) {
	keys, err := c.Keys(ctx, "*").Result()
	return slices.DeleteFunc(keys, func(k string) bool {
		return strings.HasPrefix(k, "redlock:seal:") || strings.HasPrefix(k, "redlock:o:") || strings.HasPrefix(k, "redlock:quarantine:") || strings.HasPrefix(k, "redlock:v:")
	}), err
}

// waiterTTL bounds how long the keys of a waiter remain if the waiter could not remove them.
const waiterTTL = 5 * time.Second

// mustHaveNoLockKeys fails the test if keys of locks are left on a node.
func mustHaveNoLockKeys(t *testing.T, addr string) {
	t.Helper()
	c := admin(t, addr)
	begin := time.Now()

	for {
		keys, err := lockKeys(t.Context(), c)

		// A waiter that left while the node was down could not remove its queue entry or reservation. Such keys get
		// time to expire. Any other key that still exists fails the test at once.
		waiters := slices.DeleteFunc(slices.Clone(keys), func(k string) bool {
			value, err := c.Get(t.Context(), k).Result()
			gone := errors.Is(err, redis.Nil)
			return !gone && !strings.HasPrefix(value, "reserved:") && !strings.HasPrefix(k, "redlock:q:") && !strings.HasPrefix(k, "redlock:e:")
		})

		switch {
		case err == nil && len(keys) == 0:
			return
		case err != nil || len(waiters) < len(keys) || time.Since(begin) > waiterTTL+time.Second:
			t.Errorf("%s: keys left behind: %q, %v", addr, keys, err)
			return
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// eventually polls until ok returns true, and returns how long that took. It fails the test after within.
func eventually(t *testing.T, within time.Duration, what string, ok func() bool) time.Duration {
	t.Helper()
	start := time.Now()
	for !ok() {
		if time.Since(start) > within {
			t.Fatalf("not within %v: %s", within, what)
		}
		time.Sleep(5 * time.Millisecond)
	}
	return time.Since(start)
}

// monotonic reads the clock of the histories.
func monotonic(t *testing.T) time.Duration {
	t.Helper()
	now, err := runclock.Monotonic()
	if err != nil {
		t.Fatal(err)
	}
	return now
}

// startTimeout is how long a client process may take to acquire each lock once.
const startTimeout = 30 * time.Second

// run is the client processes of a test.
type run struct {
	config  clientConfig
	clients []*exec.Cmd
	files   []string
	outputs []*strings.Builder
	inputs  []io.Closer
	history judge.History
	ended   bool
}

// startClients starts n client processes that take locks for length. It returns when each of them has acquired every
// lock once.
func startClients(t *testing.T, n int, length time.Duration, o clientConfig) *run {
	t.Helper()
	dir := t.TempDir()
	o.End = monotonic(t) + length
	r := &run{config: o}

	t.Cleanup(func() {
		if t.Failed() {
			for i, output := range r.outputs {
				t.Logf("client %d said:\n%.8000s", i, output)
			}
		}
		if !r.ended { // the test has failed before it called end
			for _, c := range r.clients {
				_ = c.Process.Kill()
				_ = c.Wait()
			}
		}
	})

	for i := range n {
		o.Client = fmt.Sprintf("client%d", i)
		o.File = filepath.Join(dir, o.Client+".jsonl")
		text, err := json.Marshal(o)
		if err != nil {
			t.Fatal(err)
		}

		ctx, cancel := context.WithTimeout(context.Background(), length+30*time.Second)
		t.Cleanup(cancel)
		c := exec.CommandContext(ctx, os.Args[0], "-test.run=^$")
		c.Env = append(os.Environ(), clientEnv+"="+string(text))
		out := new(strings.Builder)
		c.Stdout = out
		c.Stderr = out
		if o.StopsAtEOF {
			in, err := c.StdinPipe()
			if err != nil {
				t.Fatal(err)
			}
			r.inputs = append(r.inputs, in)
		}

		if err := c.Start(); err != nil {
			t.Fatal(err)
		}
		r.clients = append(r.clients, c)
		r.files = append(r.files, o.File)
		r.outputs = append(r.outputs, out)
	}

	for _, file := range r.files {
		eventually(t, startTimeout, "a client is at work: "+filepath.Base(file), func() bool {
			_, err := os.Stat(file + readySuffix)
			return err == nil
		})
	}
	return r
}

// end waits for the clients to exit, and returns their histories. With StopsAtEOF it tells them to stop first.
func (r *run) end(t *testing.T) judge.History {
	t.Helper()
	r.ended = true

	// The cancelled acquires will fail, which the judge allows only after the end of the run.
	if r.config.CancelsWaits {
		r.config.End = monotonic(t)
	}

	for _, in := range r.inputs {
		_ = in.Close()
	}
	for i, c := range r.clients {
		if err := c.Wait(); err != nil {
			t.Errorf("client %d: %v\n%.4000s", i, err, r.outputs[i])
		}
		r.history = append(r.history, readHistory(t, r.files[i])...)
	}
	return r.history
}

// mustPassJudge checks the history of an ended run against all rules. These include that no acquire failed before the
// end of the run, since the clients wait without a limit.
func (r *run) mustPassJudge(t *testing.T, p judge.Patience, o judge.Options) {
	t.Helper()
	p.End = r.config.End
	o.TTL = r.config.TTL
	o.Patience = &p

	// Clients that stop without cancelling finish every acquire, so their run ends just after its last operation.
	if r.config.StopsAtEOF && !r.config.CancelsWaits {
		p.End = 0
		for i := range r.history {
			p.End = max(p.End, r.history[i].End+1)
		}
	}

	p.Late += nodeTimeout(o.TTL)
	v := judge.Judge(r.history, o)
	t.Logf("%v", v)
	if !v.OK() {
		t.Errorf("the judge condemns the run")
	}
}

func readHistory(t *testing.T, path string) judge.History {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	h, err := judge.Read(f)
	if err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	return h
}
