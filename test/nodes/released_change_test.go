package nodes_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/releases"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file has changes of the list that one version begins and another one finishes.

// cutter is a proxy to a server. It ends each connection on which a client sends the text in cutAt.
type cutter struct {
	addr  string
	cutAt atomic.Pointer[string]
}

func startCutter(t *testing.T, server string) *cutter {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	c := &cutter{addr: listener.Addr().String()}
	var pipes sync.WaitGroup
	t.Cleanup(func() { _ = listener.Close(); pipes.Wait() })
	pipes.Go(func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			pipes.Go(func() { c.serve(t.Context(), client, server, &pipes) })
		}
	})
	return c
}

func (c *cutter) serve(ctx context.Context, client net.Conn, server string, pipes *sync.WaitGroup) {
	defer client.Close()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", server)
	if err != nil {
		return
	}
	defer conn.Close()
	pipes.Go(func() { _, _ = io.Copy(client, conn) })
	for request := make([]byte, 1<<16); err == nil; {
		var n int
		n, err = client.Read(request)
		if text := c.cutAt.Load(); text != nil && bytes.Contains(request[:n], []byte(*text)) {
			return
		}
		_, _ = conn.Write(request[:n])
	}
}

// changeTimeout is the node timeout of both versions. All scenarios start their processes at once, so replies can be
// late. No scenario waits for this time, since a cutter closes the connection.
const changeTimeout = 10 * time.Second

// twoVersions is a deployment under a prefix of its own, for the released command and for this library.
type twoVersions struct {
	t               *testing.T
	program, prefix string
	servers         []*cutter
}

var (
	aloneSetting = setting{"0", 0, 3 * time.Second}
	oldSetting   = setting{"012", 0, 3 * time.Second}
	newSetting   = setting{"234", 1, 3 * time.Second}
)

func (d *twoVersions) addresses(s setting) string {
	var addresses []string
	for _, i := range s.servers() {
		addresses = append(addresses, d.servers[i].addr)
	}
	return strings.Join(addresses, ",")
}

// released runs the released command with a setting, and returns an error with its output if it fails.
func (d *twoVersions) released(s setting, args ...string) error {
	cmd := exec.CommandContext(d.t.Context(), d.program, args...)
	cmd.Env = []string{
		"REDLOCK_NODES=" + d.addresses(s), fmt.Sprint("REDLOCK_LIST_VERSION=", s.version), "REDLOCK_PREFIX=" + d.prefix,
		fmt.Sprint("REDLOCK_MAX_TTL=", s.maxTTL), fmt.Sprint("REDLOCK_TTL=", s.maxTTL), fmt.Sprint("REDLOCK_NODE_TIMEOUT=", changeTimeout),
		"GORACE=atexit_sleep_ms=0",
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

func (d *twoVersions) nodes(s setting) []redlock.Node {
	nodes, err := redlock.ParseNodes(strings.Split(d.addresses(s), ",")...)
	require.NoError(d.t, err)
	return nodes
}

func (d *twoVersions) present(s setting) *redlock.Locker {
	return locktest.OverList(d.t, d.nodes(s), s.version, redlock.WithKeyPrefix(d.prefix), redlock.WithMaxTTL(s.maxTTL),
		redlock.WithTTL(s.maxTTL), redlock.WithNodeTimeout(changeTimeout), locktest.NoLog)
}

func (d *twoVersions) releasedMove() error {
	return d.released(newSetting, "reconfigure", "--from", d.addresses(oldSetting), "--to", d.addresses(newSetting))
}

func (d *twoVersions) releasedUndo() error {
	return d.released(oldSetting, "reconfigure", "--undo", "--from", d.addresses(oldSetting), "--to", d.addresses(newSetting))
}

func (d *twoVersions) releasedReseal() error { return d.released(oldSetting, "init", "--replace") }

func (d *twoVersions) presentMove() error {
	return d.present(newSetting).Reconfigure(d.t.Context(), d.nodes(oldSetting))
}

func (d *twoVersions) presentUndo() error {
	return d.present(oldSetting).UndoReconfigure(d.t.Context(), d.nodes(newSetting))
}

func (d *twoVersions) presentReseal() error { return d.present(oldSetting).Reseal(d.t.Context()) }

func (d *twoVersions) requireRefused(s setting) {
	d.t.Helper()
	require.ErrorContains(d.t, d.released(s, "run", "x", "--", "/bin/sh", "-c", ":"), "exit status 78")
}

// requireOpen requires that clients of both versions acquire a lock.
func (d *twoVersions) requireOpen(s setting) {
	d.t.Helper()
	require.NoError(d.t, d.present(s).Do(d.t.Context(), "y", func(context.Context) error { return nil }, redlock.WithWait(time.Minute)))
	require.NoError(d.t, d.released(s, "run", "--wait", "1m", "x", "--", "/bin/sh", "-c", ":"))
}

// cutCommand is a command whose first write with some text does not reach one server.
type cutCommand struct {
	run    func(*twoVersions) error
	server int
	text   string
}

// mixedChange starts from the list first, and ends with the list open. Clients of the list closed are refused then.
type mixedChange struct {
	cuts                []cutCommand
	finish              func(*twoVersions) error
	first, open, closed setting
}

func mixedChanges() map[string]mixedChange {
	type d = *twoVersions
	moved := func(finish func(d) error, cuts ...cutCommand) mixedChange {
		return mixedChange{cuts, finish, oldSetting, newSetting, oldSetting}
	}
	undone := func(cuts ...cutCommand) mixedChange {
		return mixedChange{cuts, d.presentUndo, oldSetting, oldSetting, newSetting}
	}
	grown := func(cut cutCommand) mixedChange {
		return mixedChange{[]cutCommand{cut}, d.presentReseal, aloneSetting, oldSetting, aloneSetting}
	}

	closing := cutCommand{d.releasedMove, 0, "|moving|"}
	return map[string]mixedChange{
		"released move, cut while it closes the old list": moved(d.presentMove, closing),
		"released move, cut while it closes the new list": moved(d.presentMove, cutCommand{d.releasedMove, 4, "|moving|"}),
		"released move, cut while it opens":               moved(d.presentMove, cutCommand{d.releasedMove, 4, "|strict|3@1|"}),
		"released move, cut while it retires":             moved(d.presentMove, cutCommand{d.releasedMove, 0, "|retired|"}),
		"released move, undone":                           undone(closing),
		"released undo, cut while it closes":              undone(closing, cutCommand{d.releasedUndo, 1, "|moving|3|"}),
		"released undo, cut while it opens":               undone(closing, cutCommand{d.releasedUndo, 1, "|strict|3|"}),
		"released undo, cut while it retires":             undone(closing, cutCommand{d.releasedUndo, 4, "|retired|"}),
		"released undo, and then the move":                moved(d.presentMove, closing, cutCommand{d.releasedUndo, 1, "|moving|3|"}),
		"released init --replace, cut at the old node":    grown(cutCommand{d.releasedReseal, 0, "|void|"}),
		"released init --replace, cut at a new node":      grown(cutCommand{d.releasedReseal, 1, "|void|"}),
		"released init --replace, cut while it opens":     grown(cutCommand{d.releasedReseal, 1, "|strict|3|"}),
		"present move, cut while it closes":               moved(d.releasedMove, cutCommand{d.presentMove, 0, "|moving|"}),
		"present move, cut while it commits":              moved(d.releasedMove, cutCommand{d.presentMove, 0, `"committed"`}),
		"present move, cut while it opens":                moved(d.releasedMove, cutCommand{d.presentMove, 4, "|strict|3@1|"}),
		"present move, cut while it retires":              moved(d.releasedMove, cutCommand{d.presentMove, 0, "|retired|"}),
	}
}

func (c *mixedChange) play(d *twoVersions) {
	require.NoError(d.t, d.released(c.first, "init"))
	for _, cut := range c.cuts {
		d.servers[cut.server].cutAt.Store(&cut.text)
		require.ErrorContains(d.t, cut.run(d), "is not complete")
		d.servers[cut.server].cutAt.Store(nil)
	}

	if c.open == newSetting {
		d.requireRefused(oldSetting)
	}

	require.NoError(d.t, c.finish(d))
	d.requireOpen(c.open)
	d.requireRefused(c.closed)
}

// A change that the released command began, and that was cut in any pass, is finished or undone by this version. The
// released command finishes a move that this version began.
func TestAChangeThatAnotherVersionBegan(t *testing.T) {
	testmain.Long(t)
	servers, program := redistest.Start(t, 5, redisproc.Options{}), releases.Command(t)
	var scenarios sync.WaitGroup
	for name, change := range mixedChanges() {
		scenarios.Go(func() { // all at once: most of the time passes in a quarantine
			t.Run(name, func(t *testing.T) {
				d := &twoVersions{t: t, program: program, prefix: strings.ReplaceAll(name, " ", "") + ":"}
				for _, s := range servers {
					d.servers = append(d.servers, startCutter(t, s.Addr()))
				}
				change.play(d)
			})
		})
	}
	scenarios.Wait()
}
