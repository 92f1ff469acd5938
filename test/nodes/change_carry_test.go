package nodes_test

import (
	"context"
	"errors"
	"fmt"
	"os"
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
	"github.com/redlock-go/redlock/internal/core/admin/change/carry"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/redsync"
)

// What a change of the nodes takes along, and what it is refused for.

// lists is a deployment that is about to change.
type lists struct {
	from, to []redlock.Node
	added    []*memnode.Node  // the servers that only the new list has
	reseal   bool             // else it is a Reconfigure
	opts     []redlock.Option // of the new clients
}

// start returns a client of the old list, which it initialises.
func (c lists) start(t *testing.T) *redlock.Locker {
	t.Helper()
	was := locktest.OverList(t, c.from, 0, locktest.NoLog)
	require.NoError(t, was.InitForce(t.Context()))
	return was
}

// change returns a client of the new list, and the error of the change.
func (c lists) change(t *testing.T) (*redlock.Locker, error) {
	t.Helper()
	now := c.client(t)
	if c.reseal {
		return now, now.Reseal(t.Context())
	}
	return now, now.Reconfigure(t.Context(), c.from)
}

func (c lists) client(t *testing.T) *redlock.Locker {
	t.Helper()
	version := 1
	if c.reseal {
		version = 0
	}
	return locktest.OverList(t, c.to, version, append([]redlock.Option{locktest.NoLog}, c.opts...)...)
}

// changed makes the change, and returns a client of the new list when that grants locks.
func (c lists) changed(t *testing.T) *redlock.Locker {
	t.Helper()
	now, err := c.change(t)
	require.NoError(t, err)
	require.NoError(t, now.Do(t.Context(), "the quarantine is over", nothingToDo))
	return now
}

func nothingToDo(context.Context) error { return nil }

func plainLists(from, to []int) (lists, []*memnode.Node) {
	mems := locktest.MemNodes(6)
	c := lists{from: locktest.ListOf(mems, from), to: locktest.ListOf(mems, to)}
	for _, i := range to {
		if !slices.Contains(from, i) {
			c.added = append(c.added, mems[i])
		}
	}
	return c, mems
}

func otherServers() (lists, []*memnode.Node) { return plainLists([]int{0, 1, 2}, []int{3, 4, 5}) }

// toCluster is a move to a Cluster of other servers than any old list has.
func toCluster(from []redlock.Node, votes int) lists {
	f := locktest.NewFakeCluster(3, 3)
	f.Alias, f.Mems = "new", locktest.MemNodes(6)[3:]
	return lists{from: from, to: f.Votes(votes), added: f.Mems}
}

func clusterLists(from, to int) lists {
	return toCluster(locktest.NewFakeCluster(3, 3).Votes(from), to)
}

func otherVotes(from, to int) lists {
	f := locktest.NewFakeCluster(3, 3)
	return lists{from: f.Votes(from), to: f.Votes(to), reseal: true}
}

func groupNodes(mems []*memnode.Node) []redlock.Node {
	addrs := []string{locktest.FakeAddr(0), locktest.FakeAddr(1), locktest.FakeAddr(2)}
	return []redlock.Node{redlock.NodeOver(&sentinel.Group{Name: "g", Addrs: addrs, Wire: locktest.NewFakeGroup(mems).Names(0, 1)})}
}

var kindsOfChange = map[string]func() lists{
	"other servers": func() lists { c, _ := otherServers(); return c },
	"three to five": func() lists { c, _ := plainLists([]int{0, 1, 2}, []int{0, 1, 2, 3, 4}); return c },
	"one to three":  func() lists { c, _ := plainLists([]int{0}, []int{0, 1, 2}); c.reseal = true; return c },
	"another max TTL": func() lists {
		c, _ := plainLists([]int{0, 1, 2}, []int{0, 1, 2})
		c.reseal, c.opts = true, []redlock.Option{redlock.WithMaxTTL(2 * time.Second)}
		return c
	},
	"to a Cluster":    func() lists { c, _ := otherServers(); return toCluster(c.from, 3) },
	"from a Cluster":  func() lists { c, _ := otherServers(); c.from = locktest.NewFakeCluster(3, 3).Votes(3); return c },
	"another Cluster": func() lists { return clusterLists(3, 1) },
	"more votes":      func() lists { return otherVotes(1, 3) },
	"fewer votes":     func() lists { return otherVotes(3, 1) },
	"to a group": func() lists {
		c, mems := otherServers()
		return lists{from: c.from, to: groupNodes(mems[3:]), added: mems[3:]}
	},
	"from a group": func() lists { c, mems := otherServers(); c.from = groupNodes(mems[:3]); return c },
}

// tryOnce acquires a lock without waiting, and releases it.
func tryOnce(t *testing.T, l *redlock.Locker, name string, opts ...redlock.LockOption) error {
	t.Helper()
	lease, err := l.TryAcquire(t.Context(), name, opts...)
	if err != nil {
		return err
	}
	return lease.Release(t.Context())
}

// abandon leaves a crash marker: its lease ends without a release.
func abandon(t *testing.T, l *redlock.Locker, name string, opts ...redlock.LockOption) {
	t.Helper()
	lease, err := l.Acquire(t.Context(), name, append(opts, redlock.WithoutRenewal())...)
	require.NoError(t, err)
	<-lease.Context().Done()
}

// beginPause leaves a crash pause.
func beginPause(t *testing.T, l *redlock.Locker, name string, opts ...redlock.LockOption) {
	t.Helper()
	abandon(t, l, name, opts...)
	_, err := l.Acquire(t.Context(), name, append(opts, redlock.WithWait(time.Second))...)
	require.ErrorIs(t, err, redlock.ErrHeld)
}

var (
	hourly     = redlock.WithOncePer(time.Hour)
	hoursPause = redlock.WithCrashPause(time.Hour)
)

// After a change of the list, runs that were done stay done, pauses last as long as before, and fencing tokens go on
// rising. The clocks of the added nodes are a minute behind or ahead.
func TestAChangeTakesRecordsAlong(t *testing.T) {
	for name, kind := range kindsOfChange {
		for _, skew := range []time.Duration{-time.Minute, time.Minute} {
			t.Run(fmt.Sprint(name, " ", skew), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { takesRecordsAlong(t, kind(), skew) })
			})
		}
	}
}

func takesRecordsAlong(t *testing.T, c lists, skew time.Duration) {
	for _, m := range c.added {
		m.SkewClock(skew, 1)
	}
	was, began := c.start(t), time.Now()
	require.NoError(t, tryOnce(t, was, "job", hourly))
	require.NoError(t, tryOnce(t, was, "short", redlock.WithOncePer(50*time.Second)))
	require.NoError(t, tryOnce(t, was, "ticks", redlock.WithTick(began)))
	beginPause(t, was, "paused", hoursPause)
	abandon(t, was, "crashed", hoursPause)
	before := locktest.GrantedFence(t, was, redlock.WithFencing())

	now := c.changed(t)
	require.Greater(t, locktest.GrantedFence(t, now, redlock.WithFencing()), before)
	require.ErrorIs(t, tryOnce(t, now, "short", redlock.WithOncePer(50*time.Second)), redlock.ErrDone)
	require.ErrorIs(t, tryOnce(t, now, "ticks", redlock.WithTick(began)), redlock.ErrDone)
	require.NoError(t, tryOnce(t, now, "ticks", redlock.WithTick(began.Add(time.Second))))
	require.ErrorIs(t, tryOnce(t, now, "crashed", hoursPause), redlock.ErrHeld)

	time.Sleep(time.Until(began.Add(time.Hour - time.Second)))
	require.ErrorIs(t, tryOnce(t, now, "job", hourly), redlock.ErrDone)
	require.ErrorIs(t, tryOnce(t, now, "paused", hoursPause), redlock.ErrHeld)

	time.Sleep(5 * time.Second)
	require.NoError(t, tryOnce(t, now, "job", hourly))
	require.NoError(t, tryOnce(t, now, "paused", hoursPause))
	job, err := now.Job(t.Context(), "job")
	require.NoError(t, err)
	require.Len(t, job.Runs, 2)
}

func TestAChangeKeepsTheBucketOfALock(t *testing.T) {
	for name, kind := range map[string]func() lists{
		"another Cluster": func() lists { return clusterLists(3, 3) },
		"more votes":      kindsOfChange["more votes"],
		"from a Cluster":  kindsOfChange["from a Cluster"],
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := kind()
				was := c.start(t)
				for i := range 30 {
					require.NoError(t, tryOnce(t, was, fmt.Sprint("job", i), hourly, redlock.WithBucket(fmt.Sprint("account", i))))
				}
				beginPause(t, was, "x", hoursPause, redlock.WithBucket("account"))

				now := c.changed(t)
				for i := range 30 {
					require.ErrorIs(t, tryOnce(t, now, fmt.Sprint("job", i), hourly, redlock.WithBucket(fmt.Sprint("account", i))), redlock.ErrDone)
				}
				require.ErrorIs(t, tryOnce(t, now, "x", hoursPause, redlock.WithBucket("account")), redlock.ErrHeld)
			})
		})
	}
}

func TestAMoveBackRevivesNothingThatWasReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := otherServers()
		was := c.start(t)
		for _, name := range []string{"reset", "replaced"} {
			require.NoError(t, tryOnce(t, was, name, hourly))
		}
		beginPause(t, was, "paused", hoursPause)

		now := c.changed(t)
		for _, name := range []string{"reset", "paused"} {
			ended, err := now.Reset(t.Context(), name)
			require.NoError(t, err)
			require.Equal(t, name == "reset", ended.Period, name)
			require.Equal(t, name == "paused", ended.CrashPause, name)
		}
		require.NoError(t, tryOnce(t, now, "replaced", redlock.WithOncePer(time.Second)))

		time.Sleep(time.Minute)
		back := locktest.OverList(t, c.from, 2, locktest.NoLog)
		require.NoError(t, back.Reconfigure(t.Context(), c.to))
		require.NoError(t, back.Do(t.Context(), "y", nothingToDo))
		require.NoError(t, tryOnce(t, back, "reset", hourly))
		require.NoError(t, tryOnce(t, back, "replaced", hourly))
		require.NoError(t, tryOnce(t, back, "paused", hoursPause))
	})
}

// One node is believed, as on the old list, and the marker of most nodes wins over an older one.
func TestReconfigure_CopiesRecordsThatOnlyOneNodeHas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, mems := otherServers()
		was := c.start(t)
		require.NoError(t, tryOnce(t, was, "job", hourly))
		beginPause(t, was, "x", hoursPause)
		beginPause(t, was, "y", hoursPause)

		// Only the third node remembers the run and the pause of "x". The first has an older marker for "y".
		for _, m := range mems[:2] {
			for _, key := range []string{"redlock:r:lock:job", "redlock:j:lock:job", "redlock:h:lock:x"} {
				m.Delete(key)
			}
		}
		mems[0].Put("redlock:h:lock:y", "a holder whose crash began that pause", 24*time.Hour)

		now := c.changed(t)
		require.ErrorIs(t, tryOnce(t, now, "job", hourly), redlock.ErrDone)
		for _, name := range []string{"x", "y"} {
			status, err := now.Job(t.Context(), name)
			require.NoError(t, err)
			require.InDelta(t, time.Hour, status.PauseLeft, float64(time.Minute), name)
		}
	})
}

// A holder that releases in time begins no pause, and its run has its outcome. One whose lease the move ends has lost it.
func TestReconfigure_WaitsForHoldersWithACrashMarker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := otherServers()
		was := c.start(t)
		var wg sync.WaitGroup
		for name, takes := range map[string]time.Duration{"quick": 200 * time.Millisecond, "slow": time.Minute} {
			wg.Go(func() {
				_ = was.Do(t.Context(), name, func(context.Context) error { time.Sleep(takes); return nil }, hoursPause, hourly, redlock.WithRerun())
			})
		}
		time.Sleep(100 * time.Millisecond)

		now := c.changed(t)
		wg.Wait()
		require.NoError(t, tryOnce(t, now, "quick", hoursPause))
		require.ErrorIs(t, tryOnce(t, now, "quick", hourly, redlock.WithRerun()), redlock.ErrDone)
		require.ErrorIs(t, tryOnce(t, now, "slow", hoursPause), redlock.ErrHeld)
	})
}

// If a new node refuses the copy of a run record, Reconfigure fails with that refusal and the new list grants no lock. A
// later Reconfigure copies the record.
func TestACopyThatFailsIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, mems := otherServers()
		was := c.start(t)
		require.NoError(t, tryOnce(t, was, "job", hourly))

		mems[4].Refuse(backend.Eval, errors.New("OOM command not allowed"))
		silent := locktest.Through(t, mems[3:], func(i int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
			if i == 0 && slices.ContainsFunc(calls, func(c backend.Call) bool { return c.Name() == "record" }) {
				return os.ErrDeadlineExceeded
			}
			return next(calls, replies)
		}, redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second), redlock.WithListVersion(1))
		require.ErrorContains(t, silent.Reconfigure(t.Context(), c.from), "OOM command not allowed", "a silent node does not hide a refusal")

		now, err := c.change(t)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, `record: at the key "redlock:r:lock:job": OOM`)
		time.Sleep(time.Minute)
		require.ErrorIs(t, tryOnce(t, now, "job", hourly), redlock.ErrConfig, "the new list is not open")

		mems[4].Refuse(backend.Eval, nil)
		require.ErrorIs(t, tryOnce(t, c.changed(t), "job", hourly), redlock.ErrDone)
	})
}

// A call of the copy gets a second try, also where the first has taken longer than the whole patience.
func TestACopyAsksASilentNodeAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, mems := otherServers()
		require.NoError(t, tryOnce(t, c.start(t), "job", hourly))
		var asked [3]atomic.Int32
		now := locktest.Through(t, mems[3:], func(i int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
			if slices.ContainsFunc(calls, locktest.IsRecordWrite) && asked[i].Add(1) == 1 {
				time.Sleep(nodeset.RetryFor + time.Second)
				return os.ErrDeadlineExceeded
			}
			return next(calls, replies)
		}, redlock.WithNodeTimeout(3*time.Second), redlock.WithMaxTTL(time.Minute), redlock.WithTTL(time.Minute), redlock.WithListVersion(1))

		require.NoError(t, now.Reconfigure(t.Context(), c.from))
		require.Greater(t, asked[0].Load(), int32(1))
		require.NoError(t, now.Do(t.Context(), "the quarantine is over", nothingToDo))
		require.ErrorIs(t, tryOnce(t, now, "job", hourly), redlock.ErrDone)
	})
}

// A refused client raises a counter between the read and the write of its copy.
func TestReconfigure_CopiesACounterAgainIfItHasChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, mems := otherServers()
		for _, m := range c.added {
			m.SkewClock(-time.Minute, 1)
		}
		before := locktest.GrantedFence(t, c.start(t), redlock.WithFencing())
		var raised [3]atomic.Bool
		now := locktest.Through(t, mems[3:], func(i int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
			if slices.ContainsFunc(calls, locktest.IsRecordWrite) && !raised[i].Swap(true) {
				mems[3+i].Put("redlock:f:lock:x", "7", time.Hour)
			}
			return next(calls, replies)
		}, redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second), redlock.WithListVersion(1))

		require.NoError(t, now.Reconfigure(t.Context(), c.from))
		require.Greater(t, locktest.GrantedFence(t, now, redlock.WithFencing()), before)
	})
}

func ticketFor(t *testing.T, l *redlock.Locker, name string, stands time.Duration) (ticket, token string) {
	t.Helper()
	lease, err := l.Acquire(t.Context(), name)
	require.NoError(t, err)
	ticket, err = lease.Ticket(t.Context(), stands)
	require.NoError(t, err)
	return ticket, lease.Token()
}

// Each way out that the refusal names is followed.
func TestAChangeIsRefusedWhileATicketStands(t *testing.T) {
	for name, kind := range kindsOfChange {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := kind()
				was := c.start(t)
				ticket, _ := ticketFor(t, was, "redeemed", 24*time.Hour)
				_, token := ticketFor(t, was, "broken", 2*time.Hour)
				ticketFor(t, was, "a:b", time.Minute)
				ticketFor(t, was, "short", time.Second)

				_, err := c.change(t)
				require.ErrorIs(t, err, redlock.ErrConfig)
				require.ErrorContains(t, err, `tickets for 4 locks ("a:b", "broken", "redeemed" and 1 more): are valid, the last until 2000-01-02T00:00:`)

				lease, err := was.Redeem(t.Context(), ticket)
				require.NoError(t, err, "nothing was closed")
				require.NoError(t, lease.Release(t.Context()))
				require.NoError(t, was.Break(t.Context(), "broken", token))

				// Of the other two tickets, the longer one has half a second left.
				time.Sleep(59500 * time.Millisecond)
				_, err = c.change(t)
				require.ErrorContains(t, err, `a ticket for the lock "a:b": is valid until`)
				require.ErrorContains(t, err, "(1s from now)")

				time.Sleep(time.Second)
				c.changed(t)
			})
		})
	}
}

// The holder trusts the whole hour, and the new list would grant the lock after one quarantine.
func TestAChangeIsRefusedWhileALongMutexIsHeld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := otherServers()
		m := redsync.Over(c.start(t)).NewMutex("x", redsync.WithExpiry(time.Hour))
		require.NoError(t, m.Lock())

		_, err := c.change(t)
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.ErrorContains(t, err, "release it first")

		_, err = m.Unlock()
		require.NoError(t, err)
		c.changed(t)
	})
}

func TestReconfigure_TellsValidTicketsFromOtherKeys(t *testing.T) {
	const token = "01900000-0000-7000-8000-000000000000"
	put := func(key, value string, ttl time.Duration, nodes int) func(*testing.T, *redlock.Locker, []*memnode.Node) {
		return func(_ *testing.T, _ *redlock.Locker, mems []*memnode.Node) {
			for _, m := range mems[:nodes] {
				m.Put(key, value, ttl)
			}
		}
	}

	// In each case, leave prepares the old nodes, and stands says whether a ticket must then refuse the move.
	for name, c := range map[string]struct {
		leave  func(t *testing.T, was *redlock.Locker, mems []*memnode.Node)
		stands bool
	}{
		"of a client that leaves no record": {put("lock:x", token, time.Hour, 2), true},
		"what remains of one":               {put("lock:x", token, time.Hour, 1), false},
		"another library's lock":            {put("lock:x", "secret", time.Hour, 3), false},
		"somebody's data":                   {put("lock:x", token, 0, 3), false},
		"somebody's cache":                  {put("lock:x", token, 30*24*time.Hour, 3), false},
		"under another prefix":              {put("other:lock:x", token, time.Hour, 3), false},
		"a list":                            {func(_ *testing.T, _ *redlock.Locker, mems []*memnode.Node) { mems[0].PutList("lock:x") }, false},
		"a lease": {func(t *testing.T, was *redlock.Locker, _ []*memnode.Node) {
			_, err := was.Acquire(t.Context(), "x")
			require.NoError(t, err)
		}, false},
		"a lease of an earlier max TTL": {func(t *testing.T, was *redlock.Locker, mems []*memnode.Node) {
			put("lock:x", token, 40*time.Second, 3)(t, was, mems)
			put("redlock:quarantine:lock:", "1", 42*time.Second, 3)(t, was, mems)
		}, false},
		"one node has restarted": {func(t *testing.T, was *redlock.Locker, mems []*memnode.Node) {
			ticketFor(t, was, "x", time.Hour)
			mems[0].Restore(mems[0].Snapshot())
		}, true},
		"two nodes have restarted": {func(t *testing.T, was *redlock.Locker, mems []*memnode.Node) {
			ticketFor(t, was, "x", time.Hour)
			mems[0].Restore(mems[0].Snapshot())
			mems[1].Restore(mems[1].Snapshot())
		}, false},
		"one node knows that it was used": {func(t *testing.T, was *redlock.Locker, mems []*memnode.Node) {
			_, token := ticketFor(t, was, "x", time.Hour)
			synctest.Wait()
			mems[0].Put("redlock:g:lock:x:"+token, "used", time.Hour)
		}, false},
		"an attempt has taken it": {func(t *testing.T, was *redlock.Locker, mems []*memnode.Node) {
			put("lock:x", "taker", time.Second, 3)(t, was, mems)
			put("redlock:g:lock:x:"+token, "taken id taker\ngiven id offer\n", time.Hour, 3)(t, was, mems)
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				move, mems := otherServers()
				c.leave(t, move.start(t), mems)

				if _, err := move.change(t); c.stands {
					require.ErrorContains(t, err, `a ticket for the lock "x"`)
					require.NotContains(t, err.Error(), token)
				} else {
					require.NoError(t, err)
				}
			})
		})
	}
}

// Under the empty prefix the application's keys lie among the locks, and a value may look like a token.
func TestUnderTheEmptyPrefixOnlyARecordShowsATicket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems, bare := locktest.MemNodes(1), redlock.WithKeyPrefix("")
		for i := range 1000 {
			mems[0].Put(fmt.Sprint("session:", i), "01900000-0000-7000-8000-000000000000", time.Hour)
		}
		was, cached := locktest.OverMem(t, mems, bare, locktest.NoLog), locktest.OverMem(t, mems, bare, locktest.NoLog, redlock.WithCacheMode())
		require.NoError(t, was.InitForce(t.Context()))
		_, token := ticketFor(t, was, "x", time.Hour)
		err := cached.Reseal(t.Context())
		require.ErrorContains(t, err, `a ticket for the lock "x"`)
		require.NotContains(t, err.Error(), "redsync")

		require.NoError(t, was.Break(t.Context(), "x", token))
		before := mems[0].Commands()
		require.NoError(t, cached.Reseal(t.Context()))
		require.Less(t, mems[0].Commands()-before, 1000, "no script reads the application's keys")
	})
}

func TestATicketThatComesAfterTheCheckRefusesTheCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, mems := otherServers()
		was := c.start(t)
		mems[3].Delay(20 * time.Millisecond)
		var ticket string
		var once sync.Once
		for i := range c.from {
			locktest.SetDialer(&c.from[i], beforeSeal{locktest.DialerOf(c.from[i]), func() {
				once.Do(func() { ticket, _ = ticketFor(t, was, "x", time.Hour) })
			}})
		}

		_, err := c.change(t)
		require.ErrorContains(t, err, `a ticket for the lock "x"`)

		require.NoError(t, was.UndoReconfigure(t.Context(), c.to))
		time.Sleep(time.Minute)
		_, err = was.Redeem(t.Context(), ticket)
		require.NoError(t, err)
	})
}

// beforeSeal is a node that calls a function before it gets a seal.
type beforeSeal struct {
	backend.Dialer
	do func()
}

func (d beforeSeal) Dial(ctx context.Context, timeout time.Duration) (backend.Conn, error) {
	conn, err := d.Dialer.Dial(ctx, timeout)
	if err != nil {
		return nil, err
	}
	return locktest.Intercept(conn, func(calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
		if slices.ContainsFunc(calls, func(c backend.Call) bool { return c.Op == backend.Seal && c.Value != "" }) {
			d.do()
		}
		return next(calls, replies)
	}), nil
}

// The new nodes' blocks differ, as after attempts that reached some of them only, so each lease needs a write-back.
func TestACounterAheadOfTheNewClocksStaysUsable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := otherServers()
		for _, m := range c.added {
			m.SkewClock(-29*time.Minute, 1)
		}
		last := locktest.GrantedFence(t, c.start(t), redlock.WithFencing())
		time.Sleep(time.Minute)
		c.changed(t)

		for _, names := range [][]string{{"x"}, {"x", "y"}} {
			for i, m := range c.added {
				m.Put("redlock:f:lock:x", strconv.FormatInt(counterAt(m)+int64(100*i), 10), time.Hour)
			}
			now := c.client(t)
			lease, err := now.AcquireAll(t.Context(), names, redlock.WithFencing(), redlock.WithWait(0))
			require.NoError(t, err)
			require.Greater(t, lease.Fence(), last)
			last = lease.Fence()
			require.NoError(t, lease.Release(t.Context()))
		}

		// A new node loses its counter.
		c.added[0].Forget()
		require.Greater(t, locktest.GrantedFence(t, c.client(t), redlock.WithFencing()), last, "a minority may lose it")

		// Another one dies. The node that forgot cannot take its place until its clock has caught up.
		time.Sleep(time.Minute)
		c.added[1].Kill()
		require.ErrorContains(t, tryOnce(t, c.client(t), "x", redlock.WithFencing()), "when its clock has caught up")

		time.Sleep(30 * time.Minute)
		require.Greater(t, locktest.GrantedFence(t, c.client(t), redlock.WithFencing()), last)
	})
}

func counterAt(m *memnode.Node) int64 {
	text, _, _ := m.Get("redlock:f:lock:x")
	n, _ := strconv.ParseInt(text, 10, 64)
	return n
}

func TestReconfigure_CopiesTheHighestPlausibleFencingCounter(t *testing.T) {
	const minute, year = time.Minute, 365 * 24 * time.Hour
	for name, c := range map[string]struct {
		ahead [6]time.Duration // of the clocks, on the old and the new nodes; 0 for no counter
		want  time.Duration
	}{
		"the highest":                     {[6]time.Duration{minute, 3 * minute, 2 * minute}, 3 * minute},
		"of one node":                     {[6]time.Duration{0, 0, 20 * minute}, 20 * minute},
		"over a lower one":                {[6]time.Duration{2 * minute, 2 * minute, 0, minute}, 2 * minute},
		"not over a higher one":           {[6]time.Duration{minute, minute, 0, 2 * minute}, 2 * minute},
		"not that of a clock that is off": {[6]time.Duration{minute, minute, year}, minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				move, mems := otherServers()
				move.start(t)
				began := time.Now()
				for i, d := range c.ahead {
					if d != 0 {
						mems[i].Put("redlock:f:lock:x", strconv.FormatInt(began.Add(d).UnixMicro(), 10), time.Minute)
					}
				}

				move.changed(t)
				time.Sleep(c.want)
				for _, m := range mems[4:] {
					require.Equal(t, began.Add(c.want).UnixMicro(), counterAt(m), "it lives until the clock has passed it")
				}
			})
		})
	}
}

func TestAMoveIsRefusedWhereFencingTokensCouldFall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, mems := otherServers()
		for _, m := range mems[:3] {
			m.SkewClock(40*time.Minute, 1)
		}
		was := c.start(t)
		before := locktest.GrantedFence(t, was, redlock.WithFencing())

		_, err := c.change(t)
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.ErrorContains(t, err, "clocks of the old nodes: are 40m0s ahead")
		require.NoError(t, tryOnce(t, was, "y"), "nothing was closed")

		mems[0].SkewClock(0, 1)
		mems[1].SkewClock(0, 1)
		_, err = c.change(t)
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.ErrorContains(t, err, `fencing token of the lock "x": is 40m0s ahead`)
		require.ErrorContains(t, err, "repeat in 10m1s")
		require.NoError(t, tryOnce(t, was, "y"), "nothing was closed")

		time.Sleep(10*time.Minute + time.Second)
		require.Greater(t, locktest.GrantedFence(t, c.changed(t), redlock.WithFencing()), before)
	})
}

func TestCarryCount_CountsJobsPausesTicketsAndCounters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := otherServers()
		was := c.start(t)
		for _, side := range []string{"in:", "out:"} {
			require.NoError(t, tryOnce(t, was, side+"job", hourly, redlock.WithFencing()))
			require.NoError(t, tryOnce(t, was, side+"fenced", redlock.WithFencing()))
			beginPause(t, was, side+"paused", hoursPause)
			ticketFor(t, was, side+"ticket", time.Hour)
			_, err := was.Acquire(t.Context(), side+"held", hoursPause)
			require.NoError(t, err)
		}

		stock, err := carry.Count(t.Context(), locktest.NodesOf(was), func(name string) bool { return strings.HasPrefix(name, "in:") })
		require.NoError(t, err)
		require.Equal(t, carry.Counts{Jobs: 1, Pauses: 1, Tickets: 1, Counters: 2}, stock)
	})
}

// Every key with the prefix may be a ticket. Other people's values stay on the server, and a ticket without a record is found.
func TestAChangeFetchesNoLargeValue(t *testing.T) {
	const keys, size = 200, 50_000
	a := locktest.StartACL(t, 1)
	nodes, err := redlock.ParseNodes(a.Servers[0].Addr())
	require.NoError(t, err)
	opts := []redlock.Option{redlock.WithKeyPrefix("cache:"), redlock.WithNodeTimeout(locktest.RealTimeout), redlock.WithMaxTTL(5 * time.Second), redlock.WithTTL(5 * time.Second), locktest.NoLog}
	was := locktest.OverList(t, nodes, 0, opts...)
	require.NoError(t, was.InitForce(t.Context()))
	const fill = `for i = 1, ARGV[1] do redis.call('SET', 'cache:' .. i, string.rep('v', ARGV[2]), 'EX', 3600) end return 0`
	require.NoError(t, a.Admins[0].Eval(t.Context(), fill, nil, keys, size).Err())
	_, token := ticketFor(t, was, "x", time.Hour)
	require.NoError(t, a.Admins[0].Del(t.Context(), backend.TicketRecordKey("cache:x", token)).Err())

	require.ErrorContains(t, locktest.OverList(t, nodes, 0, append(opts, redlock.WithMaxTTL(time.Minute))...).Reseal(t.Context()), `a ticket for the lock "x"`)
	sent, err := strconv.Atoi(a.Admins[0].InfoMap(t.Context(), "stats").Item("Stats", "total_net_output_bytes"))
	require.NoError(t, err)
	require.Less(t, sent, keys*size/10)
}

func TestAMoveOfRealServersUnderTheACL(t *testing.T) {
	testmain.Long(t)
	const counters = 5000
	a := locktest.StartACL(t, 4)
	patient := []redlock.Option{redlock.WithNodeTimeout(locktest.RealTimeout), redlock.WithMaxTTL(2 * time.Second), redlock.WithTTL(2 * time.Second)}
	c := lists{from: a.Nodes[:1], to: a.Nodes[1:], opts: patient}
	was := locktest.OverList(t, c.from, 0, append(patient, locktest.NoLog)...)
	require.NoError(t, was.InitForce(t.Context()))
	require.NoError(t, tryOnce(t, was, "job", hourly))
	beginPause(t, was, "paused", hoursPause)
	ahead := time.Now().Add(10 * time.Minute).UnixMicro()
	const fill = `for i = 1, ARGV[1] do redis.call('SET', 'redlock:f:lock:' .. i, ARGV[2], 'EX', 3600) end
		redis.call('SET', 'redlock:f:lock:x', ARGV[2], 'EX', 60); redis.call('HSET', 'lock:theirs', 'a', 'b'); return 0`
	require.NoError(t, a.Admins[0].Eval(t.Context(), fill, nil, counters, ahead).Err())

	_, token := ticketFor(t, was, "ticket", time.Hour)
	_, err := c.change(t)
	require.ErrorContains(t, err, `a ticket for the lock "ticket"`)
	require.NoError(t, was.Break(t.Context(), "ticket", token))

	now := c.changed(t)
	require.ErrorIs(t, tryOnce(t, now, "job", hourly), redlock.ErrDone)
	require.ErrorIs(t, tryOnce(t, now, "paused", hoursPause), redlock.ErrHeld)
	require.Greater(t, locktest.GrantedFence(t, now, redlock.WithFencing()), redlock.Fence(ahead))
	for _, admin := range a.Admins[1:] {
		require.Len(t, admin.Keys(t.Context(), "redlock:f:lock:*").Val(), counters+1)
	}
	require.Empty(t, a.Refused(t))
}

// The buckets of the earlier number of votes keep their keys.
func TestReseal_ToEarlierVotesRevivesNoCrashPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := otherVotes(1, 3)
		was := c.start(t)
		beginPause(t, was, "x", hoursPause)
		require.NoError(t, was.Close())

		now := c.changed(t)
		ended, err := now.Reset(t.Context(), "x")
		require.NoError(t, err)
		require.True(t, ended.CrashPause)
		require.NoError(t, now.Close())

		c.from, c.to = c.to, c.from
		require.NoError(t, tryOnce(t, c.changed(t), "x", hoursPause))
	})
}

// A node that stays has a clock that was set back, and so keeps a marker whose period is over.
func TestAMoveRevivesNoPeriodThatIsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, mems := plainLists([]int{0, 1, 2}, []int{0, 3, 4})
		require.NoError(t, tryOnce(t, c.start(t), "job", hourly))
		synctest.Wait()
		mems[0].StepClock(-20 * time.Minute)
		time.Sleep(61 * time.Minute)
		require.NoError(t, tryOnce(t, c.changed(t), "job", hourly))
	})
}

// Most of the new list was open when the first run failed, so a pause that only it has may be new.
func TestReconfigure_KeepsThePausesOfTheNewListWhenRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, mems := plainLists([]int{0, 1, 2}, []int{3, 4, 5})
		abandon(t, c.start(t), "x", hoursPause)
		opens := func(c backend.Call) bool { s, _ := seal.Parse(c.Value); return c.Op == backend.Seal && s.IsInForce() }
		first := locktest.Through(t, mems[3:], func(i int, calls []backend.Call, replies []backend.Reply, next locktest.Run) error {
			if i == 2 && slices.ContainsFunc(calls, opens) {
				return errors.New("cut off")
			}
			return next(calls, replies)
		}, redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second), redlock.WithListVersion(1))

		require.ErrorContains(t, first.Reconfigure(t.Context(), c.from), "must be repeated")
		require.NoError(t, first.Close())

		for _, m := range mems[3:5] {
			m.Put("redlock:h:lock:x", "pause after that crash", time.Hour)
			m.Put("redlock:h:lock:y", "pause after a new crash", time.Hour)
		}

		now := c.changed(t)
		for _, name := range []string{"x", "y"} {
			status, err := now.Job(t.Context(), name)
			require.NoError(t, err)
			require.InDelta(t, time.Hour, status.PauseLeft, float64(time.Minute), name)
		}
	})
}

// The keys of a deployment with a longer prefix look like ours.
func TestAMoveLeavesThePausesOfALongerPrefixAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := otherServers()
		c.start(t)
		longer := redlock.WithKeyPrefix("lock:billing:")
		was := locktest.OverList(t, c.from, 0, longer, locktest.NoLog)
		require.NoError(t, was.InitForce(t.Context()))
		beginPause(t, was, "old", hoursPause)

		now := locktest.OverList(t, c.to, 1, longer, locktest.NoLog)
		require.NoError(t, now.Reconfigure(t.Context(), c.from))
		_, err := now.Reset(t.Context(), "old")
		require.NoError(t, err)
		beginPause(t, now, "new", hoursPause)

		c.changed(t)
		require.ErrorIs(t, tryOnce(t, now, "new", hoursPause), redlock.ErrHeld)
		require.NoError(t, tryOnce(t, now, "old", hoursPause))
	})
}

// Only the Locker knows the bucket in which a Cluster is to have what other servers had.
func TestAMoveToAClusterUsesTheLockersBucket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, bucket := locktest.ListOf(otherMems("m", 3), oldList), redlock.WithBucket("tenant")
		was := locktest.OverList(t, from, 0, bucket, locktest.NoLog)
		require.NoError(t, was.InitForce(t.Context()))
		beginPause(t, was, "x", hoursPause)

		now := locktest.OverList(t, locktest.NewFakeCluster(3, 3).Votes(3), 1, bucket, locktest.NoLog)
		require.NoError(t, now.Reconfigure(t.Context(), from))
		time.Sleep(time.Minute)
		require.ErrorIs(t, tryOnce(t, now, "x", hoursPause), redlock.ErrHeld)
	})
}
