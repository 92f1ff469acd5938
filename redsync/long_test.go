package redsync_test

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/redlocktest"
	"github.com/redlock-go/redlock/redsync"
	"github.com/redlock-go/redlock/redsync/internal/source"
)

// This file is mutexes whose expiry exceeds the max TTL, and which are therefore refreshed.

const longExpiry = 10 * time.Minute

// longLock is the lock "job" on three nodes, and its holder.
type longLock struct {
	*testing.T

	mems   []*memnode.Node
	holder *redsync.Mutex
}

// process returns a new Redsync of the process with that name.
func (w *longLock) process(name string) *redsync.Redsync {
	return over(w.T, &source.Pool{ID: w.Name() + name, Nodes: func(bool) ([]redlock.Node, error) { return locktest.NodesAt(w.mems, 0, 1, 2), nil }})
}

// mutex returns a long mutex of the process with that name.
func (w *longLock) mutex(process string, options ...redsync.Option) *redsync.Mutex {
	return w.process(process).NewMutex("job", append(options, redsync.WithExpiry(longExpiry))...)
}

// lock returns a long mutex that holds the lock.
func (w *longLock) lock(rs *redsync.Redsync, options ...redsync.Option) *redsync.Mutex {
	return locked(w.T, rs, "job", append(options, redsync.WithExpiry(longExpiry))...)
}

// cut begins or ends an outage of all nodes, which keep their data.
func (w *longLock) cut(cut bool) {
	for _, n := range w.mems {
		if n.RefuseNew(cut); cut {
			n.Reset()
		}
	}
}

// keys returns how many nodes have the holder's value.
func (w *longLock) keys() (count int) {
	synctest.Wait()
	for _, n := range w.mems {
		if value, _, _ := n.Get("job"); value == w.holder.Value() {
			count++
		}
	}
	return count
}

// pass lets time pass, and everything finish that is due.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// withEachHolder runs a test for each way in which a mutex comes to hold a long lock.
func withEachHolder(t *testing.T, test func(w *longLock)) {
	for name, hold := range map[string]func(w *longLock) *redsync.Mutex{
		"Over": func(w *longLock) *redsync.Mutex {
			return w.lock(redsync.Over(locktest.OverMem(w.T, w.mems, redlock.WithKeyPrefix(""))))
		},
		"New": func(w *longLock) *redsync.Mutex {
			m, request := w.lock(w.process("holder")), w.process("holder")
			locked(w.T, request, "other")
			require.NoError(w, request.Close()) // it shares the holder's Locker
			return m
		},
		"SetNXOnExtend": func(w *longLock) *redsync.Mutex { return w.lock(w.process("holder"), redsync.WithSetNXOnExtend()) },
		"by value": func(w *longLock) *redsync.Mutex {
			first := w.process("first")
			m := w.mutex("holder", redsync.WithValue(w.lock(first, valued("mine")).Value()))
			require.NoError(w, first.Close())
			succeeds(w.T)(m.Extend())
			return m
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := &longLock{T: t, mems: locktest.MemNodes(3)}
				require.NoError(t, locktest.OverMem(t, w.mems, redlock.WithKeyPrefix("")).InitForce(t.Context()))
				w.holder = hold(w)
				pass(time.Second)

				test(w)
			})
		})
	}
}

// restartAll restarts the nodes empty, each after the quarantine of the one before, while a rival tries to lock.
func (w *longLock) restartAll() {
	rival := w.mutex("rival")
	for _, n := range w.mems {
		n.Forget()
		for range 7 {
			require.Error(w, rival.TryLock())
			pass(2 * time.Second)
		}
	}
	require.Equal(w, 3, w.keys())
}

func TestALiveHolderSurvivesARollingRestart(t *testing.T) {
	withEachHolder(t, func(w *longLock) {
		until, expires := w.holder.Until(), time.Now().Add(longExpiry-time.Second)

		pass(61 * time.Second) // an unused Locker has closed by now
		w.restartAll()

		require.NoError(w, w.holder.Lease().Context().Err())
		require.Equal(w, until, w.holder.Until()) // a refresh lengthens nothing
		for _, n := range w.mems {
			_, left, _ := n.Get("job")
			require.WithinDuration(w, expires, time.Now().Add(left), 100*time.Millisecond)
		}

		succeeds(w.T)(w.holder.Unlock())
		require.Zero(w, w.keys())
	})
}

func TestAMutexOutlastsAnOutage(t *testing.T) {
	for name, after := range map[string]func(w *longLock){
		"Unlock": func(w *longLock) {
			succeeds(w.T)(w.holder.Unlock())
			require.Less(w, w.keys(), 2) // the last node may not be connected yet
		},
		"Extend": func(w *longLock) {
			lease := w.holder.Lease()
			succeeds(w.T)(w.holder.Extend())
			require.Same(w, lease, w.holder.Lease())
			require.Equal(w, longExpiry*99/100, time.Until(w.holder.Until()).Round(time.Second))
		},
		"restarts": func(w *longLock) { pass(6 * time.Second); w.restartAll() },
	} {
		t.Run(name, func(t *testing.T) {
			withEachHolder(t, func(w *longLock) {
				until := w.holder.Until()

				w.cut(true)
				pass(30 * time.Second)
				fails(w.T, redlock.ErrNoQuorum)(w.holder.Extend())
				require.Equal(w, until, w.holder.Until())
				require.NoError(w, w.holder.Lease().Context().Err())

				w.cut(false)
				after(w)
			})
		})
	}
}

// A refresh waits for servers that hang. The program's calls take only their own timeout of 5 s.
func TestNoCallWaitsForARefresh(t *testing.T) {
	withEachHolder(t, func(w *longLock) {
		for _, n := range w.mems {
			n.Hang()
			defer n.Resume()
		}
		for _, call := range []func() (bool, error){w.holder.Extend, w.holder.Unlock} {
			pass(4 * time.Second)
			start := time.Now()
			fails(w.T, redlock.ErrNoQuorum)(call())
			require.Less(w, time.Since(start), 11*time.Second) // WithSetNXOnExtend makes a second round
		}
	})
}

func TestARefreshedMutexExpiresOnTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _, nodes := two(t)
		m := locked(t, a, "job", redsync.WithExpiry(time.Minute))
		until := m.Until()
		<-m.Lease().Context().Done()
		require.WithinDuration(t, until, time.Now(), 50*time.Millisecond)
		pass(time.Second)
		requireKey(t, nodes, "job", "", 0)
	})
}

// The Done channel is all that the program keeps of the mutex.
func TestLongLock_EndsItsContextAfterACollection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 3, redlock.WithKeyPrefix(""))
		m := locked(t, redsync.Over(l), "job", redsync.WithExpiry(time.Minute))
		until, done := m.Until(), m.Lease().Context().Done()

		// A mutex without a context is forgotten, which shows that the collector has run its cleanups.
		locked(t, redsync.Over(l), "other", redsync.WithExpiry(time.Minute))
		for tries := 0; l.Health(t.Context()).Leases > 1; tries++ {
			require.Less(t, tries, 1000)
			runtime.GC()
		}
		runtime.GC()

		select {
		case <-done:
			require.WithinDuration(t, until, time.Now(), 50*time.Millisecond)
		case <-time.After(time.Hour):
			t.Fatal("the context has outlasted the mutex")
		}
	})
}

// The original redsync unlocks with a plain DEL, which leaves no trace on the nodes.
func TestNoRefreshUndoesAnUnlockByValue(t *testing.T) {
	del := func(mems ...*memnode.Node) {
		for _, n := range mems {
			n.Delete("job")
		}
	}
	for name, unlock := range map[string]func(w *longLock){
		"Unlock":         func(w *longLock) { succeeds(w.T)(w.mutex("other", redsync.WithValue(w.holder.Value())).Unlock()) },
		"DEL":            func(w *longLock) { del(w.mems...) },
		"on a quorum":    func(w *longLock) { del(w.mems[:2]...) },
		"a node is down": func(w *longLock) { w.mems[0].Kill(); del(w.mems[1:]...) },
		"and restarts":   func(w *longLock) { del(w.mems...); w.mems[0].Forget(); w.mems[1].Forget() },
		"in a gap": func(w *longLock) {
			w.cut(true)
			pass(15 * time.Second)
			del(w.mems[:2]...)
			w.mems[0].Forget()
			w.cut(false)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withEachHolder(t, func(w *longLock) {
				unlock(w)

				// No refresh may put the key back on a quorum.
				for range 20 {
					require.Less(w, w.keys(), 2)
					pass(time.Second)
				}

				require.NoError(w, w.mutex("next").Lock())
				require.ErrorIs(w, w.holder.Lease().Err(), redlock.ErrLost)
				fails(w.T, redsync.ErrExtendFailed)(w.holder.Extend())
			})
		})
	}
}

// The last refresh has missed a node. A rival wins on that node and another.
func TestLongLock_ReportsALossBetweenRefreshes(t *testing.T) {
	withEachHolder(t, func(w *longLock) {
		w.mems[0].Kill()
		pass(5 * time.Second)
		w.mems[1].Kill()
		pass(15 * time.Second)
		for _, n := range w.mems[:2] {
			n.Forget()
			n.Put("job", "rival", time.Hour)
		}

		pass(6 * time.Second)
		require.ErrorIs(w, w.holder.Lease().Err(), redlock.ErrLost)
		fails(w.T, redsync.ErrLockAlreadyExpired)(w.holder.Unlock())
	})
}

// A refresh has found the lock gone, and another mutex has acquired it again with the same value.
func TestALateExtendDeletesNoKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, _ := two(t)
		m := locked(t, a, "job", redsync.WithExpiry(longExpiry))
		heir := b.NewMutex("job", redsync.WithValue(m.Value()), redsync.WithSetNXOnExtend())
		succeeds(t)(heir.Unlock())

		pass(time.Minute)
		require.ErrorIs(t, m.Lease().Err(), redlock.ErrLost)

		succeeds(t)(heir.Extend())
		fails(t, redsync.ErrExtendFailed)(m.Extend())
		succeeds(t)(heir.Valid())
	})
}

func TestUnlockWaitsBrieflyForTheOtherServers(t *testing.T) {
	hang, kill := (*memnode.Node).Hang, (*memnode.Node).Kill
	for name, c := range map[string]struct {
		fault   func(*memnode.Node)
		options []redsync.Option
		takes   time.Duration
	}{
		"slow":         {fault: func(n *memnode.Node) { n.Delay(200 * time.Millisecond) }, takes: 200 * time.Millisecond},
		"hung":         {fault: hang, takes: 500 * time.Millisecond},
		"dead":         {fault: kill},
		"fail fast":    {fault: hang, options: []redsync.Option{redsync.WithFailFast(true)}},
		"short expiry": {fault: hang, options: []redsync.Option{redsync.WithExpiry(8 * time.Second)}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := &longLock{T: t, mems: locktest.InitialisedNodes(t, 3)}
				m := locked(t, w.process("holder"), "job", append([]redsync.Option{redsync.WithExpiry(longExpiry)}, c.options...)...)
				synctest.Wait()
				c.fault(w.mems[2])
				defer w.mems[2].Resume()

				began := time.Now()
				ok, err := m.Unlock()
				require.NoError(t, err)
				require.True(t, ok)
				require.Equal(t, c.takes, time.Since(began))
			})
		})
	}
}
