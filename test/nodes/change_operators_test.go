package nodes_test

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file plays with the library what test/model/change.pml searches: operators who run commands from a shell history
// in any order, beside clients of every list that a command has reported.

var operatorSeeds = flag.Int("operators.seeds", 0, "how many seeds TestOperators plays")

// setting is what the clients of a list are given.
type setting struct {
	nodes   string // a digit for each server
	version int
	maxTTL  time.Duration
}

func (s setting) String() string { return fmt.Sprintf("%s@%d/%v", s.nodes, s.version, s.maxTTL) }

func (s setting) servers() (servers []int) {
	for _, digit := range s.nodes {
		servers = append(servers, int(digit-'0'))
	}
	return servers
}

// shellLine is a command that puts the list to in force.
type shellLine struct {
	verb      string
	other, to setting
}

func (c shellLine) String() string { return fmt.Sprint(c.verb, " ", c.other, " => ", c.to) }

func moveAndUndo(from, to setting) []shellLine {
	return []shellLine{{"reconfigure", from, to}, {"undo", to, from}}
}

func resealsOf(lists ...setting) (lines []shellLine) {
	for _, s := range lists {
		lines = append(lines, shellLine{"init --replace", s, s})
	}
	return lines
}

// shellHistories returns the histories. The first line of each starts from the list that is in force at first. Servers 7
// to 9 are spare.
func shellHistories() [][]shellLine {
	list := func(nodes string, version int) setting { return setting{nodes, version, time.Second} }
	a, five, longer := list("012", 0), list("01234", 0), setting{"012", 0, 3 * time.Second}
	return [][]shellLine{
		slices.Concat(moveAndUndo(a, list("345", 1)), moveAndUndo(list("345", 1), list("016", 2))),
		slices.Concat(moveAndUndo(a, list("123", 1)), moveAndUndo(list("123", 1), list("345", 2)), resealsOf(a)),
		slices.Concat(moveAndUndo(a, list("345", 1)), moveAndUndo(a, list("346", 1)), moveAndUndo(a, list("6", 1))),
		slices.Concat(moveAndUndo(a, list("034", 1)), moveAndUndo(a, list("256", 1)), moveAndUndo(a, list("256", 2))),
		slices.Concat(resealsOf(a, longer), moveAndUndo(a, list("234", 1)), moveAndUndo(longer, list("456", 1))),
		slices.Concat(resealsOf(a, five), moveAndUndo(a, list("56", 1)), moveAndUndo(five, list("456", 1))),
		slices.Concat(resealsOf(list("0", 0), a), moveAndUndo(list("0", 0), list("3", 1)), moveAndUndo(a, list("345", 1))),
	}
}

// operated is a deployment at which operators work.
type operated struct {
	t       *testing.T
	mems    []*memnode.Node
	history []shellLine
	start   time.Time
	working context.Context // ends when the clients are to stop
	clients sync.WaitGroup

	mu       sync.Mutex
	rnd      *rand.Rand
	given    []setting
	holders  map[*redlock.Lease]setting
	scenario []string
}

func (d *operated) random(n int) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.rnd.IntN(n)
}

func (d *operated) pause(atMost time.Duration) { time.Sleep(time.Duration(d.random(int(atMost)))) }

func (d *operated) tell(format string, args ...any) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.scenario = append(d.scenario, fmt.Sprintf("%8v ", time.Since(d.start).Round(time.Millisecond))+fmt.Sprintf(format, args...))
}

func (d *operated) lists() []setting {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.given)
}

func (d *operated) newLocker(s setting, nodes []redlock.Node) *redlock.Locker {
	return locktest.OverList(d.t, nodes, s.version, redlock.WithMaxTTL(s.maxTTL), redlock.WithTTL(s.maxTTL), locktest.NoLog)
}

// give starts two clients of a list. One cannot reach a minority, so that no foreign seal there warns it.
func (d *operated) give(s setting) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if slices.Contains(d.given, s) {
		return
	}
	d.given = append(d.given, s)
	servers := s.servers()
	d.rnd.Shuffle(len(servers), func(i, j int) { servers[i], servers[j] = servers[j], servers[i] })
	for _, lost := range [][]int{nil, servers[:(len(servers)-1)/2]} {
		l := d.newLocker(s, locktest.ListOf(d.mems, s.servers(), lost...))
		d.clients.Go(func() {
			for ; d.working.Err() == nil; d.pause(time.Second) {
				if lease, err := l.TryAcquire(d.working, "x"); err == nil {
					d.hold(s, lease)
				}
			}
		})
	}
}

func (d *operated) hold(s setting, lease *redlock.Lease) {
	d.mu.Lock()
	for rival, theirs := range d.holders {
		if rival.Err() == nil && lease.Err() == nil {
			d.t.Errorf("after %v a client of %v acquired the lock while one of %v held it", time.Since(d.start), s, theirs)
		}
	}
	d.holders[lease] = s
	d.mu.Unlock()
	d.pause(5 * time.Second)
	d.mu.Lock()
	delete(d.holders, lease)
	d.mu.Unlock()
	_ = lease.Release(d.t.Context())
}

// writeWatcher calls before ahead of each batch with a write of a change, and drops the batch if that fails.
type writeWatcher struct {
	backend.Dialer
	before func() error
}

func (w writeWatcher) Dial(ctx context.Context, timeout time.Duration) (backend.Conn, error) {
	conn, err := w.Dialer.Dial(ctx, timeout)
	if err != nil {
		return nil, err
	}
	return locktest.Intercept(conn, func(calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
		if slices.ContainsFunc(calls, func(c backend.Call) bool { return c.Op == backend.Seal && c.Change != "" }) {
			if err := w.before(); err != nil {
				return err
			}
		}
		return next(calls, replies)
	}), nil
}

// run runs a command as a process of its own. It is killed at its write number cutAt, if it has so many. Some writes are
// late by up to delay.
func (d *operated) run(c shellLine, cutAt int, delay time.Duration) (err error) {
	ctx, kill := context.WithCancel(d.t.Context())
	defer kill()
	var writes atomic.Int64

	// Each write of the command passes through before, which kills the process or delays the write.
	before := func() error {
		if writes.Add(1) == int64(cutAt) {
			kill()
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		if delay > 0 && d.random(4) == 0 {
			d.pause(delay)
		}
		return nil
	}

	nodesOf := func(s setting) []redlock.Node {
		nodes := locktest.ListOf(d.mems, s.servers())
		for i := range nodes {
			locktest.SetDialer(&nodes[i], writeWatcher{locktest.DialerOf(nodes[i]), before})
		}
		return nodes
	}

	l := d.newLocker(c.to, nodesOf(c.to))
	defer l.Close()
	began := time.Since(d.start).Round(time.Millisecond)
	switch c.verb {
	case "reconfigure":
		err = l.Reconfigure(ctx, nodesOf(c.other))
	case "undo":
		err = l.UndoReconfigure(ctx, nodesOf(c.other))
	case "init --retire":
		err = l.Retire(ctx)
	default:
		err = l.Reseal(ctx)
	}

	d.tell("%v, begun at %v, with %d writes: %.330v", c, began, writes.Load(), strings.Join(strings.Fields(fmt.Sprint(err)), " "))
	if err == nil && c.verb != "init --retire" {
		d.give(c.to)
	}
	return err
}

// operate runs random commands. An operator moves only from a list that clients have been given.
func (d *operated) operate(commands int, delay time.Duration) {
	for range commands {
		d.pause([]time.Duration{20 * time.Millisecond, 300 * time.Millisecond, 6 * time.Second}[d.random(3)])
		c := d.history[d.random(len(d.history))]
		if c.verb != "reconfigure" || slices.Contains(d.lists(), c.other) {
			_ = d.run(c, d.random(25), delay)
		}
	}
}

// forget restarts one server empty, some times. It is a minority of each list that has it.
func (d *operated) forget() {
	server := d.random(7)
	for _, c := range d.history {
		if len(c.to.nodes) < 3 && slices.Contains(c.to.servers(), server) {
			return
		}
	}
	for range d.random(4) {
		d.pause(6 * time.Second)
		d.tell("server %d restarts empty", server)
		d.mems[server].Forget()
	}
}

// openLists returns the lists with which a new client acquires a lock and is refused by no node.
func (d *operated) openLists() (open []setting) {
	for _, s := range d.lists() {
		l := d.newLocker(s, locktest.ListOf(d.mems, s.servers()))
		work := func(context.Context) error { time.Sleep(time.Millisecond); return nil }
		if l.Do(d.t.Context(), "y", work, redlock.WithWait(10*time.Second)) == nil && l.Do(d.t.Context(), "y", work) == nil {
			open = append(open, s)
		}
		_ = l.Close()
	}
	return open
}

// overtakenNode finds the node in a refusal that advises to retire it.
var overtakenNode = regexp.MustCompile(`node mem(\d) .*retire this node`)

// leadOut repeats the commands of the history until a list is open. If all are refused, it retires a node as they advise.
func (d *operated) leadOut() bool {
	for range 3 {
		if len(d.openLists()) > 0 {
			return true
		}
		var refusals error
		for _, c := range d.history {
			err := d.run(c, 0, 0)
			if refusals = errors.Join(refusals, err); err == nil && len(d.openLists()) > 0 {
				return true
			}
		}
		if m := overtakenNode.FindStringSubmatch(fmt.Sprint(refusals)); m != nil {
			require.NoError(d.t, d.run(shellLine{verb: "init --retire", to: setting{m[1], 0, time.Second}}, 0, 0))
		}
	}
	return false
}

// beginAnew is the last resort, which has to work from any state.
func (d *operated) beginAnew() {
	require.NoError(d.t, d.run(shellLine{verb: "init --retire", to: setting{"0123456", 0, time.Second}}, 0, 0))
	require.NoError(d.t, d.run(resealsOf(setting{"789", 0, 3 * time.Second})[0], 0, 0))
}

func playOperators(t *testing.T, seed int) {
	histories := shellHistories()
	working, stop := context.WithCancel(t.Context())
	d := &operated{
		t: t, mems: locktest.MemNodes(10), history: histories[seed%len(histories)], start: time.Now(), working: working,
		rnd: rand.New(rand.NewPCG(uint64(seed), 36)), holders: make(map[*redlock.Lease]setting),
	}
	defer func() {
		stop()
		if d.clients.Wait(); t.Failed() {
			t.Log("\n" + strings.Join(d.scenario, "\n"))
		}
	}()

	first := d.history[0].other
	require.NoError(t, d.newLocker(first, locktest.ListOf(d.mems, first.servers())).InitForce(t.Context()))
	d.give(first)

	var trouble sync.WaitGroup
	trouble.Go(d.forget)

	// In every third seed one operator works alone. In the others two work at once, and some of their writes are late.
	if seed%3 == 0 {
		d.operate(12, 0)
	} else {
		trouble.Go(func() { d.operate(6, 400*time.Millisecond) })
		d.operate(6, 4*time.Second)
	}
	trouble.Wait()
	time.Sleep(4 * time.Second) // the late writes arrive

	if seed%10 == 9 {
		d.beginAnew()
	} else {
		require.True(t, d.leadOut(), "no command leads out")
	}
	require.Len(t, d.openLists(), 1)
}

// No two clients hold the lock, whatever operators repeat, interrupt or undo. Afterwards the documented commands open one
// list. The order of goroutines is not seeded, so a failure prints what happened.
func TestOperators(t *testing.T) {
	for seed := range cmp.Or(*operatorSeeds, testmain.Share(t, 50)) {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { playOperators(t, seed) })
		})
	}
}
