package docs

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

const (
	languagesPage = "docs/integrations.md"
	// debianPython is the interpreter that python3-redis is installed for. Another one may come first in PATH.
	debianPython = "/usr/bin/python3"
)

// interpreter runs each line of its input, a JSON string, and answers with what that printed and raised.
const interpreter = `
import contextlib, io, json, sys
names = {"held": contextlib.ExitStack()}
for line in sys.stdin:
    with contextlib.redirect_stdout(io.StringIO()) as out:
        try:
            exec(json.loads(line), names)
        except Exception as error:
            print(repr(error))
    print(json.dumps(out.getvalue().strip()), flush=True)
`

// python is a process that has the page's function lock. Its locks in held last until held.close().
type python struct {
	t   *testing.T
	in  *json.Encoder
	out *json.Decoder
}

// pythonBlocks returns the page's function, and the example of its use.
func pythonBlocks(t *testing.T) (function, use string) {
	t.Helper()
	blocks := regexp.MustCompile("(?s)```python\n(.*?)```").FindAllStringSubmatch(page(t, languagesPage), -1)
	require.Len(t, blocks, 2, "each block is to be run")
	return blocks[0][1], blocks[1][1]
}

func startPython(t *testing.T) *python {
	t.Helper()
	needs(t, "python3-redis", debianPython+` -c 'import importlib.util as u, sys; sys.exit(not u.find_spec("redis"))'`)
	cmd := exec.Command(debianPython, "-c", interpreter) // it ends with its input
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		require.NoError(t, in.Close())
		require.NoError(t, cmd.Wait())
	})
	py := &python{t, json.NewEncoder(in), json.NewDecoder(out)}
	function, _ := pythonBlocks(t)
	py.do(function)
	return py
}

// says runs code, and returns what it printed and raised.
func (py *python) says(code string) (said string) {
	py.t.Helper()
	require.NoError(py.t, py.in.Encode(code))
	require.NoError(py.t, py.out.Decode(&said))
	return said
}

// do runs code that raises nothing.
func (py *python) do(code string) {
	py.t.Helper()
	require.Empty(py.t, py.says(code), code)
}

// hold acquires a lock with the page's function, and keeps it.
func (py *python) hold(name string) {
	py.t.Helper()
	py.do(fmt.Sprintf("held.enter_context(lock(nodes, %q))", name))
}

// isRefused requires that the page's function does not acquire a lock.
func (py *python) isRefused(name string) {
	py.t.Helper()
	require.Contains(py.t, py.says(fmt.Sprintf("with lock(nodes, %q): pass", name)), "NotAcquired")
}

// bothLanguages is a Go client and a Python client of the same servers. Python has them as nodes, and the first as r.
type bothLanguages struct {
	*testing.T
	servers []*redisproc.Server
	l       *redlock.Locker
	py      *python
}

// quiet is for a Locker whose nodes fail on purpose.
var quiet = redlock.WithLogger(slog.New(slog.DiscardHandler))

// startBoth connects Python by the page's example, which has to hold the lock.
func startBoth(t *testing.T, n int, opts ...redlock.Option) *bothLanguages {
	t.Helper()
	b := &bothLanguages{T: t, py: startPython(t), servers: redistest.Start(t, n, redisproc.Options{})}
	b.l = locktest.OverServers(t, b.servers, append(opts, quiet)...)
	require.NoError(t, b.l.InitForce(t.Context()))
	var addresses []string
	for _, s := range b.servers {
		addresses = append(addresses, s.Addr())
	}
	_, use := pythonBlocks(t)
	require.Contains(t, b.py.says(changed(t, use, "redis1:6379,redis2:6379,redis3:6379", strings.Join(addresses, ","))), "inv is held for")
	b.py.do("r = nodes[0]")
	return b
}

// hold acquires a lock in Go. Close ends the lease.
func (b *bothLanguages) hold(name string, opts ...redlock.LockOption) *redlock.Lease {
	b.Helper()
	lease, err := b.l.Acquire(b.Context(), name, append(opts, redlock.WithWait(redisproc.Patience))...)
	require.NoError(b, err)
	return lease
}

// isRefused requires that Go finds a lock held, and returns the error.
func (b *bothLanguages) isRefused(name string) error {
	b.Helper()
	_, err := b.l.TryAcquire(b.Context(), name)
	require.ErrorIs(b, err, redlock.ErrHeld)
	require.NotRegexp(b, "(?i)prefix|other name", err.Error())
	return err
}

// excludeEachOther plays both directions on the lock name, which Go has not used yet: it may be slow to delete its keys.
func (b *bothLanguages) excludeEachOther(name string) {
	b.Helper()
	b.py.hold(name)
	_ = b.isRefused(name)
	b.py.do("held.close()")
	s, err := b.l.Inspect(b.Context(), name)
	require.NoError(b, err)
	require.False(b, s.Held, "Python has released it")

	lease := b.hold(name)
	b.py.isRefused(name)
	s, err = b.l.Inspect(b.Context(), name)
	require.NoError(b, err)
	require.Equal(b, lease.Token(), s.Token, "Python deletes only its own keys")
	require.NoError(b, lease.Release(b.Context()))
	b.py.do(fmt.Sprintf("while True:\n  with contextlib.suppress(NotAcquired), lock(nodes, %q): break", name))
}

func TestPythonAndGoExcludeEachOther(t *testing.T) {
	testmain.Long(t)

	t.Run("one node", func(t *testing.T) { startBoth(t, 1).excludeEachOther("a") })

	t.Run("three nodes", func(t *testing.T) {
		b := startBoth(t, 3)
		b.excludeEachOther("a")

		b.servers[0].Kill()
		b.excludeEachOther("one down")

		b.servers[1].Kill()
		require.Regexp(t, "^NotAcquired.*ConnectionError", b.py.says(`with lock(nodes, "two down"): pass`))
		require.Zero(t, redistest.Admin(t, b.servers[2]).Exists(t.Context(), "lock:two down").Val(), "a failed attempt is released")
	})

	t.Run("a node hangs", func(t *testing.T) {
		b := startBoth(t, 3)
		b.servers[0].Stop()
		defer b.servers[0].Cont()

		require.Contains(t, b.py.says(`with lock(nodes, "late", ttl=0.9): pass`), "NotAcquired", "the majority came after the TTL")
		b.py.hold("a")
		_ = b.isRefused("a")
	})

	t.Run("a Sentinel group", func(t *testing.T) {
		py, group := startPython(t), locktest.StartGroup(t)
		b := &bothLanguages{T: t, py: py, l: locktest.OverRealGroup(t, []redlock.Node{locktest.GroupNode(group)}, quiet)}
		require.NoError(t, b.l.InitForce(t.Context()))
		py.do(fmt.Sprintf("nodes = [redis.Sentinel([%q.split(':')]).master_for(%q)]", group.Addrs()[0], group.Name))

		b.excludeEachOther("a")
	})
}

// The page's Python lock refuses a TTL of 10.1 s and subtracts the drift from the time left. It raises Expired if the work
// outlasts that time, and NotAcquired if the TTL leaves none.
func TestPythonKeepsToItsTime(t *testing.T) {
	b := startBoth(t, 1)
	require.Contains(t, b.py.says(`with lock(nodes, "a", ttl=10.1): pass`), "ValueError")
	b.py.do(`clock = [0]; time = type("Clock", (), {"monotonic": lambda: clock[0]})`)
	require.Equal(t, "9.898 True", b.py.says(`with lock(nodes, "a") as left: print(round(left(), 3), 0 < r.pttl("lock:a") <= 10000)`))
	require.Contains(t, b.py.says(`with lock(nodes, "a"): clock[0] = 9.899`), "Expired")
	require.Contains(t, b.py.says(`with lock(nodes, "a", ttl=0.002): print("held")`), "NotAcquired")
}

func TestPythonBesideOtherKindsOfLocks(t *testing.T) {
	b := startBoth(t, 3)
	_, err := b.l.AcquireShared(t.Context(), "read")
	require.NoError(t, err)
	b.py.isRefused("read")
	_, err = b.l.AcquireAll(t.Context(), []string{"first", "second"})
	require.NoError(t, err)
	b.py.isRefused("second")

	b.py.hold("pool#0")
	_, err = b.l.AcquireShared(t.Context(), "pool#0", redlock.WithWait(0))
	require.ErrorIs(t, err, redlock.ErrHeld)
	_, err = b.l.AcquireAll(t.Context(), []string{"third", "pool#0"}, redlock.WithWait(0))
	require.ErrorIs(t, err, redlock.ErrHeld)
	permit, err := redlock.NewSemaphore(b.l, "pool", 2).TryAcquire(t.Context())
	require.NoError(t, err)
	require.Equal(t, []string{"pool#1"}, permit.Names())
	b.py.isRefused("pool#1")
}

// waitsFor starts a Go waiter, and returns when the nodes show it. The channel gets its lease.
func (b *bothLanguages) waitsFor(l *redlock.Locker, name string) <-chan *redlock.Lease {
	b.Helper()
	got := make(chan *redlock.Lease, 1)
	go func() {
		defer close(got)
		lease, err := l.Acquire(b.Context(), name)
		assert.NoError(b, err)
		got <- lease
	}()
	b.Cleanup(func() { <-got })
	require.Eventually(b, func() bool {
		s, err := b.l.Inspect(b.Context(), name)
		return err == nil && len(s.Waiting) > 0
	}, redisproc.Patience, time.Millisecond)
	return got
}

func TestPythonLock_LacksQuarantineFairnessAndRunRecords(t *testing.T) {
	testmain.Long(t)

	t.Run("quarantine", func(t *testing.T) {
		b := startBoth(t, 1)
		lease := b.hold("inv", redlock.WithoutRenewal())
		require.NoError(t, b.servers[0].Restart(t.Context(), true))
		b.py.hold("inv")
		require.NoError(t, lease.Err(), "both hold it")
	})

	t.Run("wake-ups and a turn", func(t *testing.T) {
		b := startBoth(t, 1)
		b.py.hold("inv")
		first := b.waitsFor(b.l, "inv")
		b.py.do("held.close()")

		lease := <-first

		// A Go waiter is first in the queue, so the released lock is reserved for it and Python is refused.
		second := b.waitsFor(locktest.OverServers(t, b.servers), "inv")
		require.NoError(t, lease.Release(t.Context()))
		b.py.isRefused("inv")
		<-second
	})

	t.Run("run records", func(t *testing.T) {
		b := startBoth(t, 1)
		require.NoError(t, b.hold("inv", redlock.WithOncePer(time.Hour)).Release(t.Context()))
		b.py.hold("inv")
	})
}

// redisson acquires a lock with the commands that Redisson's script uses, in their order.
const redisson = `
def redisson():
    if not r.exists("lock:inv") or r.hexists("lock:inv", "client:1"):
        r.hincrby("lock:inv", "client:1")
        r.pexpire("lock:inv", 30000)
`

// traps play the rows of the page's table, by their first cells. code is the first span of that cell.
var traps = map[string]func(t *testing.T, code string){
	"redis-py's `r.lock(\"inv\", timeout=10)`": func(t *testing.T, code string) {
		b := startBoth(t, 1)
		b.py.do("assert " + code + ".acquire()")
		lease := b.hold("inv")

		b.py.do(`right = r.lock("lock:inv", timeout=10); assert not right.acquire(blocking=False)`)
		require.NoError(t, lease.Release(t.Context()))
		b.py.do("assert right.acquire()")
		_ = b.isRefused("inv")
	},
	"`r.lock(\"lock:inv\", timeout=10)` on one of three nodes": func(t *testing.T, code string) {
		b := startBoth(t, 3)
		b.py.do("mine = " + code + "; assert mine.acquire()")
		b.hold("inv")
		b.py.do("assert mine.owned()")
	},
	"`r.lock(\"lock:inv\")`": func(t *testing.T, code string) {
		b := startBoth(t, 1)
		b.py.do("assert " + code + ".acquire()")
		require.ErrorContains(t, b.isRefused("inv"), "has no TTL, and is held by a foreign client")
		s, err := b.l.Inspect(t.Context(), "inv")
		require.NoError(t, err)
		require.NoError(t, b.l.Break(t.Context(), "inv", s.Token))
		b.hold("inv")
	},
	"`r.lock(\"lock:inv\", timeout=60)`": func(t *testing.T, code string) {
		b := startBoth(t, 1, redlock.WithMaxTTL(2*time.Second), redlock.WithTTL(2*time.Second))
		b.py.do("began, mine = time.monotonic(), " + code + "; assert mine.acquire()")
		require.NoError(t, b.servers[0].Restart(t.Context(), true))
		b.hold("inv")
		b.py.do("assert time.monotonic() - began < mine.timeout")
	},
	"`r.lock(\"lock:inv\", timeout=10)` on a Cluster": func(t *testing.T, code string) {
		py, cluster := startPython(t), locktest.StartCluster(t, 3, 0)
		b := &bothLanguages{T: t, py: py, l: locktest.OverCluster(t, cluster, 1, quiet)}
		require.NoError(t, b.l.InitForce(t.Context()))
		py.do(fmt.Sprintf("r = redis.RedisCluster.from_url('redis://%s'); mine = %s; assert mine.acquire()", cluster.Masters[0].Addr(), code))
		b.hold("inv")
		py.do("assert mine.owned()")
	},
	"Redisson's `getLock(\"lock:inv\")`, a hash": func(t *testing.T, _ string) {
		b := startBoth(t, 1)
		b.py.do(redisson + "redisson()")
		require.ErrorContains(t, b.isRefused("inv"), "is a hash, held by a foreign client")
		b.py.isRefused("inv")
		waiter := b.waitsFor(b.l, "inv")
		b.py.do(`assert r.delete("lock:inv")`)
		<-waiter
		require.Contains(t, b.py.says("redisson()"), "WRONGTYPE")
	},
}

// Each row of the table "Common mistakes" has a function in traps, which plays the mistake with the code that the row
// quotes.
func TestTrapsOfOtherLanguages(t *testing.T) {
	testmain.Long(t)
	_, table, _ := strings.Cut(page(t, languagesPage), "\n### Common mistakes\n")
	rows := regexp.MustCompile("(?m)^\\| ([^|`]*`([^`]+)`[^|]*?) \\|").FindAllStringSubmatch(table, -1)
	require.Len(t, rows, len(traps))
	for _, row := range rows {
		require.Contains(t, traps, row[1], "no test plays this row")
		t.Run(row[1], func(t *testing.T) { traps[row[1]](t, row[2]) })
	}
}
