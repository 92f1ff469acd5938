package guards_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file is the split vote: of simultaneous callers exactly one gets a free lock.

var meetingSeeds = flag.Int("meetings", 20, "how many meetings each row of the split-vote tests plays")

// meeting is callers that want one lock at about the same moment, each on a host of its own.
type meeting struct {
	nodes, callers int
	apart          time.Duration // they begin within this
	even           bool          // all ways to another zone are as long
	far            time.Duration // if set, every round trip takes from half of this to all of it
	cold           bool          // the Lockers have not connected yet, as those that cron starts
	mixed          bool          // only every second one has not
	down, hung     int           // nodes that refuse connections, and nodes that never answer
	left           bool          // a node has the key of somebody who is gone
	readers        int           // so many of the callers only read
	wait           time.Duration
	call           call // nil for Acquire
	opts           []redlock.LockOption
}

// call is what the host with this number asks for.
type call func(ctx context.Context, l *redlock.Locker, host int, opts ...redlock.LockOption) (*redlock.Lease, error)

func oneLock(ctx context.Context, l *redlock.Locker, _ int, opts ...redlock.LockOption) (*redlock.Lease, error) {
	return l.Acquire(ctx, "x", opts...)
}

func twoOfThreeLocks(ctx context.Context, l *redlock.Locker, host int, opts ...redlock.LockOption) (*redlock.Lease, error) {
	return l.AcquireAll(ctx, []string{"x", "y", "z", "x"}[host%3:][:2], opts...)
}

func onlyPermit(ctx context.Context, l *redlock.Locker, _ int, opts ...redlock.LockOption) (*redlock.Lease, error) {
	return redlock.NewSemaphore(l, "x", 1).Acquire(ctx, opts...)
}

func toRead(ctx context.Context, l *redlock.Locker, _ int, opts ...redlock.LockOption) (*redlock.Lease, error) {
	return l.AcquireShared(ctx, "x", opts...)
}

// zoneDialer is a FarDialer whose node wakes waiters.
type zoneDialer struct{ locktest.FarDialer }

func (d zoneDialer) Listen(ctx context.Context, channel string, timeout time.Duration) (backend.Subscription, error) {
	time.Sleep(2 * d.Trip())
	return d.Dialer.(backend.Listener).Listen(ctx, channel, timeout)
}

// host returns the Locker of a host, which lies beside one of the nodes.
func (m meeting) host(t *testing.T, mems []*memnode.Node, h int, random *rand.Rand) *redlock.Locker {
	var nodes []redlock.Node
	for i, n := range mems {
		trip := time.Duration(50+random.IntN(2000)) * time.Microsecond
		switch {
		case m.far > 0:
			trip = m.far/4 + time.Duration(random.Int64N(int64(m.far/4)))
		case i == h%len(mems):
			trip = 50 * time.Microsecond
		case m.even:
			trip = time.Millisecond
		}
		nodes = append(nodes, redlock.NodeOver(zoneDialer{locktest.FarDialer{Dialer: n.Dialer(), Trip: func() time.Duration { return trip }}}))
	}

	l, err := redlock.New(nodes, locktest.NoLog)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	if !m.cold && (!m.mixed || h%2 == 0) {
		require.NoError(t, l.Do(t.Context(), fmt.Sprint("warm", h), func(context.Context) error { return nil }))
	}
	return l
}

// play returns how many got the lock, of whom all readers count as one, and when the first did. Nobody releases it.
func (m meeting) play(t *testing.T, seed uint64) (won int, first time.Duration) {
	if m.call == nil {
		m.call = oneLock
	}

	synctest.Test(t, func(t *testing.T) {
		random := rand.New(rand.NewPCG(seed, 1))
		mems := locktest.InitialisedNodes(t, m.nodes)
		hosts := make([]*redlock.Locker, m.callers)
		for h := range hosts {
			hosts[h] = m.host(t, mems, h, random)
		}
		m.damage(mems)

		var all sync.WaitGroup
		var mu sync.Mutex
		read, begin := false, time.Now()
		for h, l := range hosts {
			later := time.Duration(random.Int64N(int64(m.apart) + 1))
			all.Go(func() {
				time.Sleep(later)
				call, reads := m.call, h < m.readers
				if reads {
					call = toRead
				}
				lease, err := call(t.Context(), l, h, append(slices.Clip(m.opts), redlock.WithWait(m.wait))...)
				if err != nil {
					return
				}
				t.Cleanup(func() { _ = lease.Release(context.Background()) })

				mu.Lock()
				defer mu.Unlock()
				if won == 0 {
					first = time.Since(begin)
				}
				if !reads || !read {
					won++
				}
				read = read || reads
			})
		}
		all.Wait()
	})
	return won, first
}

func (m meeting) damage(mems []*memnode.Node) {
	for _, n := range mems[:m.down] {
		n.Kill()
	}
	for _, n := range mems[len(mems)-m.hung:] {
		n.Hang()
	}
	if m.left {
		mems[m.down].Put(locktest.DefaultPrefix+"x", "0", time.Minute)
	}
}

// scenarioMeeting is callers who split the votes of four nodes, to which all ways are as long.
func scenarioMeeting(t *testing.T) string {
	for seed := range uint64(10) {
		if won, first := (meeting{nodes: 4, callers: 4, even: true}).play(t, seed); won == 0 || first > soonEnough {
			return "callers kept the lock from each other"
		}
	}
	return ""
}

// scenarioMeetingWhileANodeHangs is callers of whom some stand for a node timeout, while the others watch them.
func scenarioMeetingWhileANodeHangs(t *testing.T) string {
	for seed := range uint64(10) {
		if won, first := (meeting{nodes: 3, callers: 10, cold: true, hung: 1}).play(t, seed); won == 0 || first > 250*time.Millisecond+soonEnough {
			return "callers kept the lock from each other after the node timeout"
		}
	}
	return ""
}

// soonEnough is thirty times the way to a node and back.
const soonEnough = 120 * time.Millisecond

// playRows requires one winner in every meeting of every row. Among near and healthy nodes it has to win soon.
func playRows(t *testing.T, seeds int, rows map[string]meeting) {
	for name, m := range rows {
		t.Run(name, func(t *testing.T) {
			failed, slowest := []uint64(nil), time.Duration(0)
			for seed := range uint64(seeds) {
				won, first := m.play(t, seed)
				if slowest = max(slowest, first); won != 1 {
					failed = append(failed, seed)
				}
			}
			t.Logf("%d of %d meetings without exactly one winner; the slowest won after %v", len(failed), seeds, slowest)
			assert.Empty(t, failed, "seeds")
			// The caller that set a key may be slow, and is waited for. Readers that all give way look like one holder to a
			// waiting writer, until its next poll.
			if m.far == 0 && m.hung == 0 && !m.left && (m.readers < 2 || m.wait == 0) {
				assert.Less(t, slowest, m.apart+soonEnough)
			}
		})
	}
}

var (
	fair     = []redlock.LockOption{redlock.WithFair()}
	fairOnce = []redlock.LockOption{redlock.WithFair(), redlock.WithOncePer(time.Hour)}
	fenced   = []redlock.LockOption{redlock.WithFencing()}
)

func TestASplitVoteHasAWinner(t *testing.T) {
	playRows(t, testmain.Share(t, *meetingSeeds), map[string]meeting{
		"two":                      {nodes: 3, callers: 2},
		"three":                    {nodes: 3, callers: 3},
		"five":                     {nodes: 3, callers: 5},
		"twenty":                   {nodes: 3, callers: 20},
		"two nodes":                {nodes: 2, callers: 2},
		"four nodes":               {nodes: 4, callers: 4},
		"five nodes":               {nodes: 5, callers: 3},
		"five nodes, twenty":       {nodes: 5, callers: 20},
		"seven nodes, twenty":      {nodes: 7, callers: 20},
		"in step":                  {nodes: 3, callers: 3, even: true},
		"in step, twenty":          {nodes: 5, callers: 20, even: true},
		"a little apart":           {nodes: 3, callers: 3, apart: 2 * time.Millisecond},
		"apart, twenty":            {nodes: 5, callers: 20, apart: 5 * time.Millisecond},
		"a node is down":           {nodes: 3, callers: 3, down: 1},
		"two nodes are down":       {nodes: 5, callers: 20, down: 2},
		"a node hangs":             {nodes: 3, callers: 5, hung: 1},
		"a node hangs, some cold":  {nodes: 3, callers: 5, hung: 1, mixed: true},
		"a key was left":           {nodes: 3, callers: 3, left: true},
		"with a fence":             {nodes: 5, callers: 5, apart: time.Millisecond, opts: fenced},
		"three who wait":           {nodes: 3, callers: 3, wait: time.Second},
		"twenty who wait":          {nodes: 3, callers: 20, wait: time.Second},
		"twenty who wait for five": {nodes: 5, callers: 20, wait: time.Second},
	})
}

func TestASplitVoteHasAWinnerAmongNewLockers(t *testing.T) {
	playRows(t, testmain.Share(t, *meetingSeeds), map[string]meeting{
		"plain":                     {cold: true, nodes: 3, callers: 3},
		"a node is down":            {cold: true, nodes: 3, callers: 5, down: 1},
		"fair":                      {cold: true, nodes: 3, callers: 3, opts: fair},
		"fair and once":             {cold: true, nodes: 3, callers: 3, opts: fairOnce},
		"one of three hangs":        {cold: true, nodes: 3, callers: 3, hung: 1},
		"one of three hangs, ten":   {cold: true, nodes: 3, callers: 10, hung: 1},
		"one of five hangs":         {cold: true, nodes: 5, callers: 5, hung: 1},
		"fair, one of three hangs":  {cold: true, nodes: 3, callers: 5, hung: 1, opts: fair},
		"apart, one of three hangs": {cold: true, nodes: 3, callers: 10, hung: 1, apart: 5 * time.Millisecond},
	})
}

func TestASplitVoteHasAWinnerForEveryKindOfCall(t *testing.T) {
	rows := make(map[string]meeting)
	for kind, m := range map[string]meeting{
		"plain":      {},
		"fair":       {opts: fair},
		"multi-lock": {call: twoOfThreeLocks},
		"semaphore":  {call: onlyPermit},
		"one reader": {readers: 1},
		"one writer": {readers: 2},
	} {
		for _, m.wait = range []time.Duration{0, 5 * time.Second} {
			for _, m.far = range []time.Duration{0, 200 * time.Millisecond} {
				for m.hung = range 2 {
					m.nodes, m.callers = 3, 3
					rows[fmt.Sprintf("%s, wait %v, distance %v, %d hung", kind, m.wait, m.far, m.hung)] = m
				}
			}
		}
	}
	playRows(t, testmain.Share(t, *meetingSeeds), rows)
}

// A split vote is settled in round trips, also where one of them takes most of the node timeout.
func TestASplitVoteHasAWinnerAtADistance(t *testing.T) {
	const far = 200 * time.Millisecond
	playRows(t, testmain.Share(t, *meetingSeeds), map[string]meeting{
		"five nodes":        {nodes: 5, callers: 5, far: far},
		"a node is down":    {nodes: 3, callers: 2, far: far / 2, down: 1},
		"a key is left":     {nodes: 3, callers: 2, far: far, left: true},
		"left, five nodes":  {nodes: 5, callers: 5, far: far, left: true},
		"new, fair, once":   {nodes: 3, callers: 3, far: far, cold: true, opts: fairOnce},
		"new, a node hangs": {nodes: 3, callers: 10, far: far, cold: true, hung: 1},
	})
}

// A holder that stands on a quorum of the nodes that answer is not taken for a rival.
func TestAHeldLockIsRefusedInTwoRoundTrips(t *testing.T) {
	const roundTrip = 30 * time.Millisecond
	for name, fault := range map[string]func(*memnode.Node){
		"all answer": func(*memnode.Node) {}, "a node hangs": (*memnode.Node).Hang, "a node is down": (*memnode.Node).Kill,
	} {
		for _, opts := range [][]redlock.LockOption{nil, fair} {
			locktest.FarWorld(t, []time.Duration{roundTrip, roundTrip}, func(t *testing.T, mems []*memnode.Node, all []*redlock.Locker) {
				held := hold(t, all[0], "x")
				fault(mems[2])
				begin := time.Now()
				_, err := all[1].TryAcquire(t.Context(), "x", opts...)
				require.ErrorIs(t, err, redlock.ErrHeld, name)
				require.LessOrEqual(t, time.Since(begin), 2*roundTrip, name)
				require.NoError(t, held.Release(t.Context()))
			})
		}
	}
}

// scenarioReservedForOthers: two nodes keep the lock for different waiters that are gone, and the third grants it to a
// newcomer. Only an attempt from the queue can take a reserved lock.
func scenarioReservedForOthers(t *testing.T) string {
	return queueScenario(t, func(t *testing.T, mems []*memnode.Node, a, _, _ *redlock.Locker) string {
		mems[1].Put("lock:x", backend.Reserved+"one.1w", 2*time.Second)
		mems[2].Put("lock:x", backend.Reserved+"two.1w", 2*time.Second)
		begin := time.Now()
		_, err := a.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrHeld)
		return unless(time.Since(begin) < moment && isServed(join(t.Context(), a.Acquire), moment), "a newcomer keeps a vote although it cannot win")
	})
}
