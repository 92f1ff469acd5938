package guards_test

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// An entry that nodes lost is made again where it stood.
func TestFair_ALostEntryKeepsItsPlace(t *testing.T) {
	require.Empty(t, storyFreshTicket(t))
}

// meeting is callers who want one name at about the same moment, each on a host of its own.
type meeting struct {
	nodes, callers int
	apart          time.Duration // they begin within this
	even           bool          // all ways to another zone are as long
	down           int           // nodes that do not answer
	left           bool          // a node has the key of somebody who is gone
	opts           []redlock.LockOption
}

// play returns how many had the name, and when the first did.
func (m meeting) play(t *testing.T, seed uint64) (won int64, first time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		random := rand.New(rand.NewPCG(seed, 1))
		mems := locktest.MemNodes(m.nodes)
		hosts := make([]*redlock.Locker, m.callers)
		for h := range hosts {
			var nodes []redlock.Node
			for i, n := range mems {
				trip := time.Duration(50+random.IntN(2000)) * time.Microsecond
				if m.even {
					trip = time.Millisecond
				}
				if i == h%len(mems) {
					trip = 50 * time.Microsecond // its own zone
				}
				nodes = append(nodes, redlock.NodeOver(locktest.FarDialer{Dialer: n.Dialer(), Trip: func() time.Duration { return trip }}))
			}
			l, err := redlock.New(nodes, redlock.WithLogger(slog.New(slog.DiscardHandler)))
			require.NoError(t, err)
			defer func() { require.NoError(t, l.Close()) }()
			if h == 0 {
				require.NoError(t, l.Init(t.Context()))
			}
			require.NoError(t, l.Do(t.Context(), fmt.Sprint("warm", h), func(context.Context) error { return nil }))
			hosts[h] = l
		}
		for _, n := range mems[:m.down] {
			n.Kill()
		}
		if m.left {
			mems[m.down].Put(locktest.DefaultPrefix+"x", "0", time.Minute)
		}
		var tick sync.WaitGroup
		var had atomic.Int64
		var at atomic.Int64
		begin := time.Now()
		for _, l := range hosts {
			later := time.Duration(random.Int64N(int64(m.apart) + 1))
			tick.Go(func() {
				time.Sleep(later)
				lease, err := l.Acquire(t.Context(), "x", append([]redlock.LockOption{redlock.WithWait(0)}, m.opts...)...)
				if err != nil {
					require.ErrorIs(t, err, redlock.ErrHeld)
					return
				}
				if had.Add(1) == 1 {
					at.Store(int64(time.Since(begin)))
				}
				time.Sleep(2 * time.Second)
				require.NoError(t, lease.Release(t.Context()))
			})
		}
		tick.Wait()
		won, first = had.Load(), time.Duration(at.Load())
	})
	return won, first
}

// storyMeeting is callers who split the votes of four nodes, to which all ways are as long.
func storyMeeting(t *testing.T) string {
	for seed := range uint64(10) {
		if won, first := (meeting{nodes: 4, callers: 4, even: true}).play(t, seed); won == 0 || first > soonEnough {
			return "callers kept the name from each other"
		}
	}
	return ""
}

// soonEnough is thirty times the way to a node and back.
const soonEnough = 120 * time.Millisecond

// Callers who meet split the votes, and one of them gets the name all the same.
func TestOneOfThoseWhoMeetWins(t *testing.T) {
	wait := []redlock.LockOption{redlock.WithWait(time.Second)}
	for name, m := range map[string]meeting{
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
		"a key was left":           {nodes: 3, callers: 3, left: true},
		"with a fence":             {nodes: 5, callers: 5, apart: time.Millisecond, opts: []redlock.LockOption{redlock.WithFencing()}},
		"three who wait":           {nodes: 3, callers: 3, opts: wait},
		"twenty who wait":          {nodes: 3, callers: 20, opts: wait},
		"twenty who wait for five": {nodes: 5, callers: 20, opts: wait},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(testmain.Share(t, 20)) {
				won, first := m.play(t, seed)
				require.EqualValues(t, 1, won, "seed %d", seed)
				if !m.left { // its owner may be slow, and is waited for
					require.Less(t, first, m.apart+soonEnough, "seed %d", seed)
				}
			}
		})
	}
}
