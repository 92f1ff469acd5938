package redsync_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/redsync"
	"github.com/redlock-go/redlock/redsync/internal/source"
)

// This file is long mutexes that a quorum of the servers forgets.

// maxTTL is the default, and afterQuarantine outlasts the quarantine of any kind of node.
const (
	maxTTL          = 10 * time.Second
	afterQuarantine = 30 * time.Second
)

// defaults undo the short times of package locktest's Lockers.
var defaults = []redlock.Option{redlock.WithKeyPrefix(""), redlock.WithMaxTTL(maxTTL), redlock.WithTTL(maxTTL), locktest.NoLog}

// onServers runs a test on n plain servers. process returns the Redsync of another process.
func onServers(t *testing.T, n int, test func(t *testing.T, mems []*memnode.Node, process func() *redsync.Redsync)) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(n)
		require.NoError(t, locktest.OverMem(t, mems, defaults...).InitForce(t.Context()))
		test(t, mems, func() *redsync.Redsync { return redsync.Over(locktest.OverMem(t, mems, defaults...)) })
	})
}

// requireSurvival checks that a rival never gets the lock of holder, which has called nothing since until was read.
func requireSurvival(t *testing.T, holder *redsync.Mutex, until time.Time, rivals *redsync.Redsync) {
	t.Helper()
	rival := rivals.NewMutex("job")
	for range afterQuarantine / time.Second {
		require.Error(t, rival.TryLock())
		pass(time.Second)
	}

	require.ErrorIs(t, rival.TryLock(), redlock.ErrHeld)
	require.Equal(t, until, holder.Until())
	succeeds(t)(holder.Valid())
	succeeds(t)(holder.Extend())
	succeeds(t)(holder.Unlock())
	require.NoError(t, rival.Lock())
}

func each(mems []*memnode.Node, do func(*memnode.Node)) {
	for _, n := range mems {
		do(n)
	}
}

func TestLongLock_SurvivesALossOnAQuorum(t *testing.T) {
	downFor := func(d time.Duration) func([]*memnode.Node, []memnode.Snapshot) {
		return func(mems []*memnode.Node, _ []memnode.Snapshot) {
			each(mems, (*memnode.Node).Kill)
			pass(d)
			each(mems, (*memnode.Node).Forget)
		}
	}
	repeat := func(times int, fault func(*memnode.Node)) func([]*memnode.Node, []memnode.Snapshot) {
		return func(mems []*memnode.Node, _ []memnode.Snapshot) {
			for range times {
				pass(8 * time.Second) // within the last quarantine
				each(mems, fault)
			}
		}
	}
	evict := func(n *memnode.Node) { n.Evict("job") }

	for name, lose := range map[string]func(mems []*memnode.Node, beforeLock []memnode.Snapshot){
		"restart":      downFor(0),
		"short outage": downFor(5 * time.Second),
		"long outage":  downFor(2 * time.Minute),
		"restarts":     repeat(4, (*memnode.Node).Forget),
		"flushes":      repeat(4, (*memnode.Node).Flush),
		"evictions":    repeat(4, evict),
		"old snapshot": func(mems []*memnode.Node, beforeLock []memnode.Snapshot) {
			for i, n := range mems {
				n.Kill()
				n.Restore(beforeLock[i])
				n.Start()
			}
		},
		"an attempt after a long outage": func(mems []*memnode.Node, _ []memnode.Snapshot) {
			downFor(time.Minute)(mems, nil)
			each(mems, func(n *memnode.Node) { n.Put("job", "attempt", 2*time.Second) })
		},
		"an attempt's key stays": func(mems []*memnode.Node, _ []memnode.Snapshot) {
			each(mems, (*memnode.Node).Forget)
			each(mems, func(n *memnode.Node) { n.Put("job", "attempt", maxTTL) })
		},
	} {
		for _, size := range []struct{ hit, of int }{{1, 1}, {1, 2}, {2, 3}, {3, 3}, {3, 5}} {
			t.Run(fmt.Sprintf("%s, %d of %d", name, size.hit, size.of), func(t *testing.T) {
				onServers(t, size.of, func(t *testing.T, mems []*memnode.Node, process func() *redsync.Redsync) {
					var beforeLock []memnode.Snapshot
					for _, n := range mems {
						n.SetMaxMemory(1<<20, "volatile-lru")
						beforeLock = append(beforeLock, n.Snapshot())
					}
					holder := locked(t, process(), "job", redsync.WithExpiry(longExpiry))
					until := holder.Until()
					pass(time.Second)

					lose(mems[:size.hit], beforeLock)
					requireSurvival(t, holder, until, process())
				})
			})
		}
	}
}

// The holder's Locker is one of New, which closes when it is unused, and has had no call for minutes.
func TestLongLock_SurvivesWhileItsHolderIsIdle(t *testing.T) {
	onServers(t, 1, func(t *testing.T, mems []*memnode.Node, process func() *redsync.Redsync) {
		pool := &source.Pool{ID: t.Name(), Nodes: func(bool) ([]redlock.Node, error) { return locktest.NodesAt(mems, 0), nil }}
		holder := locked(t, over(t, pool), "job", redsync.WithExpiry(time.Hour))
		until, expires := holder.Until(), time.Now().Add(time.Hour)

		pass(15 * time.Minute)
		mems[0].Kill()
		pass(15 * time.Minute)
		mems[0].Forget()
		pass(afterQuarantine)

		_, left, _ := mems[0].Get("job")
		require.WithinDuration(t, expires, time.Now().Add(left), 100*time.Millisecond)
		requireSurvival(t, holder, until, process())
	})
}

func TestLongLock_SurvivesAReplicaThatLags(t *testing.T) {
	// Each returns the Lockers of two processes, the masters, and a failover to replicas that have the present data.
	for name, deploy := range map[string]func(t *testing.T) (a, b *redlock.Locker, masters []*memnode.Node, failOver func()){
		"Sentinel": func(t *testing.T) (a, b *redlock.Locker, masters []*memnode.Node, failOver func()) {
			mems := locktest.MemNodes(2)
			group := locktest.NewFakeGroup(mems).Names(0, 1)
			a, b = locktest.OverGroup(t, group, defaults...), locktest.OverGroup(t, group, defaults...)
			require.NoError(t, a.InitForce(t.Context()))
			replicated := mems[0].Snapshot()
			return a, b, mems[:1], func() {
				mems[1].TakeOver(replicated)
				group.Names(1, 2).Now()
			}
		},
		"endpoint": func(t *testing.T) (a, b *redlock.Locker, masters []*memnode.Node, failOver func()) {
			p := locktest.NewPromotion(t, defaults...)
			replicated := p.Old.Snapshot()
			return p.A, p.B, []*memnode.Node{p.Old}, func() {
				p.Heir.TakeOver(replicated)
				p.One.Lead(p.Heir)
				p.Two.Lead(p.Heir)
			}
		},
		"Cluster": func(t *testing.T) (a, b *redlock.Locker, masters []*memnode.Node, failOver func()) {
			c := locktest.NewFakeCluster(6, 3)
			a, b = locktest.OverFake(t, c.Votes(3, 0, 3), defaults...), locktest.OverFake(t, c.Votes(3, 0, 3), defaults...)
			require.NoError(t, a.InitForce(t.Context()))
			replicated := []memnode.Snapshot{c.Mems[0].Snapshot(), c.Mems[1].Snapshot(), c.Mems[2].Snapshot()}
			return a, b, c.Mems[:3], func() {
				for i, data := range replicated {
					c.Mems[3+i].TakeOver(data)
					c.Give(c.Those(i), 3+i, int64(10+i))
				}
			}
		},
	} {
		for _, outage := range []time.Duration{0, 5 * time.Second, 40 * time.Second} {
			t.Run(fmt.Sprint(name, " after ", outage), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					a, b, masters, failOver := deploy(t)
					holder := locked(t, redsync.Over(a), "job", redsync.WithExpiry(longExpiry))
					until := holder.Until()

					each(masters, (*memnode.Node).Kill)
					pass(outage)
					failOver()

					requireSurvival(t, holder, until, redsync.Over(b))
				})
			})
		}
	}
}

// A program takes the error of an Extend for a loss, so the call must not leave the refill to the next refresh.
func TestExtend_PutsAForgottenLockBack(t *testing.T) {
	for name, options := range map[string][]redsync.Option{"plain": nil, "SetNXOnExtend": {redsync.WithSetNXOnExtend()}} {
		for _, n := range []int{1, 3} {
			t.Run(fmt.Sprint(name, " on ", n), func(t *testing.T) {
				onServers(t, n, func(t *testing.T, mems []*memnode.Node, process func() *redsync.Redsync) {
					holder := locked(t, process(), "job", append(options, redsync.WithExpiry(longExpiry))...)
					each(mems, (*memnode.Node).Flush)
					mems[0].Delay(10 * time.Millisecond) // the others show that the round fails

					succeeds(t)(holder.Extend())
					requireSurvival(t, holder, holder.Until(), process())
				})
			})
		}
	}
}

func TestLongLock_StaysEndedThroughARestart(t *testing.T) {
	const expiry = time.Minute
	type world struct {
		*testing.T

		server        *memnode.Node
		holder, other *redsync.Mutex // the other has the holder's value
	}

	for name, play := range map[string]func(w world){
		"unlocked":                 func(w world) { succeeds(w.T)(w.holder.Unlock()); w.server.Forget() },
		"unlocked before a refill": func(w world) { w.server.Flush(); succeeds(w.T)(w.holder.Unlock()) },
		"unlocked in the outage": func(w world) {
			w.server.Kill()
			fails(w.T, redlock.ErrNoQuorum)(w.holder.Unlock())
			w.server.Forget()
		},
		"expired in the outage": func(w world) { w.server.Kill(); pass(expiry); w.server.Forget() },
		"expired after a refill": func(w world) {
			pass(expiry / 2)
			w.server.Forget()
			pass(expiry/2 + time.Second)
		},
		"unlocked by value a refresh earlier": func(w world) {
			succeeds(w.T)(w.other.Unlock())
			pass(maxTTL / 2)
			w.server.Forget()
		},
		"unlocked by value before a refill": func(w world) {
			w.server.Flush()
			fails(w.T, redsync.ErrLockAlreadyExpired)(w.other.Unlock())
		},
		"unlocked by value after a refill": func(w world) {
			w.server.Forget()
			pass(maxTTL / 2)
			succeeds(w.T)(w.other.Unlock())
		},
	} {
		t.Run(name, func(t *testing.T) {
			onServers(t, 1, func(t *testing.T, mems []*memnode.Node, process func() *redsync.Redsync) {
				holder := locked(t, process(), "job", redsync.WithExpiry(expiry))
				play(world{t, mems[0], holder, process().NewMutex("job", redsync.WithValue(holder.Value()))})

				for range afterQuarantine / (100 * time.Millisecond) {
					value, _, _ := mems[0].Get("job")
					require.Empty(t, value)
					pass(100 * time.Millisecond)
				}
				fails(t, redsync.ErrExtendFailed)(holder.Extend())
			})
		})
	}
}

func TestUntil_ReportsAKnownLoss(t *testing.T) {
	for name, c := range map[string]struct {
		expiry time.Duration
		learn  func(*testing.T, *redsync.Mutex)
	}{
		"refresh": {longExpiry, func(*testing.T, *redsync.Mutex) { pass(maxTTL / 2) }},
		"Extend":  {maxTTL, func(t *testing.T, m *redsync.Mutex) { fails(t, redsync.ErrExtendFailed)(m.Extend()) }},
		"Valid":   {maxTTL, func(t *testing.T, m *redsync.Mutex) { fails(t, nil)(m.Valid()) }},
		"Unlock":  {maxTTL, func(t *testing.T, m *redsync.Mutex) { fails(t, redsync.ErrLockAlreadyExpired)(m.Unlock()) }},
	} {
		t.Run(name, func(t *testing.T) {
			onServers(t, 1, func(t *testing.T, mems []*memnode.Node, process func() *redsync.Redsync) {
				m := locked(t, process(), "job", redsync.WithExpiry(c.expiry))
				mems[0].Delete("job")

				c.learn(t, m)
				require.WithinRange(t, m.Until(), time.Now().Add(-c.expiry), time.Now().Add(-time.Millisecond))

				pass(time.Millisecond)
				require.NoError(t, m.Lock())
				require.Greater(t, time.Until(m.Until()), c.expiry/2)
			})
		})
	}

	// Only one of the two servers that refuse has ever had the key, so the lease itself goes on.
	t.Run("Extend on a bare quorum", func(t *testing.T) {
		onServers(t, 3, func(t *testing.T, mems []*memnode.Node, process func() *redsync.Redsync) {
			mems[0].Put("job", "other", time.Minute)
			m := locked(t, process(), "job")
			mems[1].Put("job", "other", time.Minute)

			fails(t, redlock.ErrHeld)(m.Extend())
			require.Negative(t, time.Until(m.Until()))
		})
	})
}
