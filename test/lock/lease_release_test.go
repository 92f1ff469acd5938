package lock_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/redsync"
)

func TestP07_Release_SucceedsWithOneNodeDown(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		var r recorder
		lease := acquire(t, w.connected(r.hooks()), "x")
		synctest.Wait()

		w.mems[2].Kill()
		require.LessOrEqual(t, took(func() { require.NoError(t, lease.Release(t.Context())) }), 250*time.Millisecond)
		synctest.Wait()
		w.holds("lock:x", "", 0, 1)

		h := r.read()
		require.NotEmpty(t, h.down)
		require.Equal(t, "mem2", h.down[0].Node)
		require.EqualError(t, h.down[0].Err, "dial mem2: connection refused")
		require.Len(t, h.released, 1)
		require.NoError(t, h.released[0].Err)

		for i, err := range []error{
			lease.Release(t.Context()), lease.Extend(t.Context(), time.Second), lease.Err(), context.Cause(lease.Context()),
		} {
			require.ErrorIs(t, err, redlock.ErrReleased, "call %d", i)
			require.NotErrorIs(t, err, redlock.ErrLost, "call %d", i)
		}
	})
}

func TestP07_Release_FailsWithErrLostAfterTheExpiry(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		for _, successor := range []string{"nobody", "another Locker", "the same Locker"} {
			inCase(t, fmt.Sprint(successor, " follows on ", nodes), setup{nodes: nodes}, func(t *testing.T, w *world) {
				var r recorder
				l := w.spy(r.hooks())
				w.mems.Delay(time.Millisecond)
				lease := acquire(t, l, "x", redlock.WithTTL(300*time.Millisecond), redlock.WithoutRenewal())
				time.Sleep(500 * time.Millisecond)

				var next *redlock.Lease
				if by, ok := map[string]acquirer{"another Locker": w.locker(), "the same Locker": l}[successor]; ok {
					next = acquire(t, by, "x")
					require.NotEqual(t, lease.Token(), next.Token())
				}

				before, start := l.count(backend.Release), time.Now()
				err := lease.Release(t.Context())
				require.Equal(t, start, time.Now(), "at once, without a retry")
				requireLost(t, err, redlock.LostExpired)

				synctest.Wait()
				h := r.read()
				require.Len(t, h.lost, 1)
				require.Len(t, h.released, 1)
				require.ErrorIs(t, h.released[0].Err, redlock.ErrLost)
				require.Negative(t, h.released[0].Left)
				require.Equal(t, err, lease.Release(t.Context()), "the same again")

				// The stale release leaves the key of the successor alone.
				for _, pause := range []time.Duration{time.Second, time.Minute} { // before a renewal could restore a key, and long after
					if time.Sleep(pause); next != nil {
						w.holds("lock:x", next.Token(), upTo(nodes)...)
					}
				}
				require.LessOrEqual(t, l.count(backend.Release)-before, nodes, "one round at most")

				if next != nil {
					require.NoError(t, next.Err())
					require.NoError(t, next.Release(t.Context()))
				}
				require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrLost)
				w.gone("lock:x")
			})
		}
	}
}

// After a loss a release is over at once.
func TestP07_Release_FailsWithErrLostWhenAMajorityLacksTheKey(t *testing.T) {
	for name, noticed := range map[string]bool{"noticed by a renewal": true, "noticed by the release": false} {
		inCase(t, name, setup{}, func(t *testing.T, w *world) {
			c := w.locker()
			w.warm(c)
			lease := acquire(t, c, "x", redlock.WithTTL(time.Second))
			time.Sleep(100 * time.Millisecond)

			w.mems[:2].Delete("lock:x")
			trip := 2 * time.Millisecond
			if noticed {
				<-lease.Context().Done()
				trip = 0
			}

			var err error
			require.LessOrEqual(t, took(func() { err = lease.Release(t.Context()) }), trip)
			requireLost(t, err, redlock.LostTaken)
			time.Sleep(time.Second)
			w.gone("lock:x")
		})
	}
}

// A second round must neither hide a loss nor wait it out.
func TestP07_Release_FailsWithErrLostWhenABareQuorumLacksAKey(t *testing.T) {
	for nodes := 2; nodes <= 5; nodes++ {
		for _, minority := range []outage{killed, hanging} {
			inCase(t, fmt.Sprint(minority.name, " of ", nodes), setup{nodes: nodes, delay: time.Millisecond}, func(t *testing.T, w *world) {
				lease := acquire(t, w.connected(), "x", redlock.WithQuorumWait(time.Minute))
				time.Sleep(100 * time.Millisecond)
				minority.begin(w.mems[:(nodes-1)/2])
				w.mems[nodes-1].Delete("lock:x")

				var err error
				require.Less(t, took(func() { err = lease.Release(t.Context()) }), 2*time.Second)
				requireLost(t, err, redlock.LostTaken)
			})
		}
	}
}

// The first delete that reaches a node decides, and a later one whose reply is lost raises no doubt.
func TestP07_Release_KeepsALossThatItHasSeen(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		var releases atomic.Int32
		l := w.through(func(b batch) error {
			if b.node == 1 && b.has(backend.Release) && releases.Add(1) == 2 {
				return b.loseReply(io.EOF)
			}
			return b.send()
		})
		w.mems[0].Kill()
		lease := acquire(t, l, "x", redlock.WithQuorumWait(time.Minute))

		w.mems[1].Delete("lock:x")
		requireLost(t, lease.Release(t.Context()), redlock.LostTaken)
		require.EqualValues(t, 3, releases.Load())
	})
}

// Only a quarantine makes it harmless that a server has restarted empty.
func TestP07_Release_ReportsARestartOnlyWithBestEffort(t *testing.T) {
	for want, opts := range map[error][]redlock.Option{nil: nil, redlock.ErrLost: {redlock.WithBestEffort()}} {
		for _, fault := range []outage{killed, hanging} {
			inCase(t, fmt.Sprint(fault.name, want), setup{nodes: 1, opts: opts}, func(t *testing.T, w *world) {
				l := w.connected()
				lease := acquire(t, l, "x")
				fault.begin(w.mems)
				require.ErrorIs(t, l.Health(t.Context()).Err(), redlock.ErrNoQuorum) // so that only an owed delete reaches the server
				require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrNoQuorum)

				w.mems.Forget()
				time.Sleep(time.Minute) // outlasts the quarantine
				require.ErrorIs(t, lease.Release(t.Context()), want)
			})
		}
	}
}

// A server that hides its run id shows a restart only by the loss of its seal.
func TestP07_Release_KnowsAServerByItsSeal(t *testing.T) {
	restart := mishap{name: "the server restarts empty", befall: func(_ batch, n *memnode.Node) error {
		n.Forget()
		return io.EOF
	}}

	for _, m := range append(slices.Clone(mishaps), restart) {
		inCase(t, m.name, setup{nodes: 1, opts: []redlock.Option{redlock.WithBestEffort()}}, func(t *testing.T, w *world) {
			var isHit atomic.Bool
			l := w.through(func(b batch) error {
				if b.has(backend.Release) && !isHit.Swap(true) {
					return m.befall(b, w.mems[0])
				}

				err := b.send()
				if facts := b.replies[0].Facts; facts != nil {
					facts.RunID = ""
				}
				return err
			})

			err := acquire(t, l, "x", redlock.WithQuorumWait(time.Minute)).Release(t.Context())
			if m.name == restart.name {
				require.ErrorIs(t, err, redlock.ErrLost)
			} else {
				require.NoError(t, err)
			}
		})
	}
}

// With best effort the server restarts empty, and the reply to the delete that finds this is lost as well.
func TestP07_Release_ReportsARestartAfterTwoLostReplies(t *testing.T) {
	inWorld(t, setup{nodes: 1, opts: []redlock.Option{redlock.WithBestEffort()}}, func(t *testing.T, w *world) {
		var releases atomic.Int32
		l := w.through(func(b batch) error {
			if b.has(backend.Release) && releases.Add(1) <= 2 {
				return b.loseReply(io.EOF)
			}
			return b.send()
		})
		lease := acquire(t, l, "x", redlock.WithQuorumWait(time.Minute))

		w.mems.Forget()
		require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrLost)
	})
}

// The process is the same, and only its seal shows that it has lost the key before the delete that gets no reply.
func TestP07_Release_ReportsAFlushBeforeALostReply(t *testing.T) {
	inWorld(t, setup{nodes: 1, opts: []redlock.Option{redlock.WithBestEffort()}}, func(t *testing.T, w *world) {
		lease := acquire(t, w.cutOff(func(batch) bool { return false }), "x")
		w.mems[0].Flush()
		w.mems[0].Reset()
		defer acquire(t, w.locker(), "x").Release(t.Context())
		require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrLost)
	})
}

// Only the check after the first delete finds the flush, and the quarantine is over before a quorum answers.
func TestP07_Release_RemembersAQuarantine(t *testing.T) {
	inWorld(t, setup{delay: time.Millisecond}, func(t *testing.T, w *world) {
		lease := acquire(t, w.connected(), "x", redlock.WithTTL(5*time.Minute), redlock.WithQuorumWait(2*time.Minute))
		time.Sleep(100 * time.Millisecond)

		w.mems[0].Flush()
		w.mems[1].Hang()
		w.mems[2].Kill()
		time.AfterFunc(40*time.Second, w.mems[1].Resume)
		require.NoError(t, lease.Release(t.Context()))
	})
}

// replacedInRelease returns a Locker whose first release gets no reply, and which then finds another server process that is
// not in quarantine.
func (w *world) replacedInRelease() *redlock.Locker {
	var isReplaced atomic.Bool
	return w.through(func(b batch) error {
		if b.has(backend.Release) && !isReplaced.Swap(true) {
			return b.loseReply(io.EOF)
		}

		err := b.send()
		if facts := b.replies[0].Facts; facts != nil && isReplaced.Load() {
			facts.RunID = "its successor"
		}
		return err
	})
}

// The successor has all data of the server that has run the delete.
func TestP07_Release_KnowsItsDeleteOnAnotherProcess(t *testing.T) {
	inWorld(t, setup{nodes: 1}, func(t *testing.T, w *world) {
		require.NoError(t, w.replacedInRelease().Do(t.Context(), "x", nothing))
	})
}

// The successor may have lost the key, and served its quarantine, while the mutex went without a refresh.
func TestP07_Release_TrustsNoOtherProcessAfterAGap(t *testing.T) {
	inWorld(t, setup{nodes: 1}, func(t *testing.T, w *world) {
		m := redsync.Over(w.replacedInRelease()).NewMutex("x", redsync.WithExpiry(time.Hour))
		require.NoError(t, m.Lock())
		w.mems.Refuse(backend.Extend, errRefused)
		time.Sleep(time.Minute)

		w.mems.Delete("lock:x")
		require.ErrorIs(t, errOf(m.Unlock()), redlock.ErrLost)
	})
}

func TestP07_Release_SucceedsOnNodesThatLostTheirData(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		lease := acquire(t, w.connected(), "x")
		synctest.Wait()
		w.mems[0].Flush() // under the live connection: only the closing check shows it
		w.mems[1].Forget()
		require.NoError(t, lease.Release(t.Context()))
	})
}

func TestP07_Release_FailsWithErrNoQuorumWhileTheNodesHang(t *testing.T) {
	for name, retries := range map[string]bool{"a second call finishes it": true, "it finishes by itself": false} {
		inCase(t, name, setup{ttl: 5 * time.Minute}, func(t *testing.T, w *world) {
			l, ended := w.connected(), cancelling(t, 0, nil) // Release ignores the end of its context
			w.mems.Delay(5 * time.Millisecond)
			require.NoError(t, acquire(t, l, "x").Release(ended))
			time.Sleep(200 * time.Millisecond)
			w.gone("lock:x")

			w.mems.Delay(0)
			lease := acquire(t, l, "x")
			synctest.Wait()
			w.mems.Hang()
			start := time.Now()
			err := lease.Release(ended)
			require.Equal(t, 250*time.Millisecond, time.Since(start), "the node timeout")
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			require.NotErrorIs(t, err, context.Canceled)
			require.ErrorIs(t, lease.Err(), redlock.ErrReleased, "it is over for its holder")
			w.mems.Resume()
			if retries {
				require.NoError(t, lease.Release(t.Context()))
				require.ErrorIs(t, lease.Release(t.Context()), redlock.ErrReleased)
			} else {
				time.Sleep(time.Second)
			}
			w.gone("lock:x")
		})
	}
}

func TestRelease_CanBeRetriedAfterErrNoQuorum_OnRedis(t *testing.T) {
	t.Parallel()
	servers, l := onServers(t)
	lease := acquire(t, l, "x")

	for _, s := range servers {
		s.Stop()
	}
	err := lease.Release(t.Context())
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	require.ErrorIs(t, lease.Err(), redlock.ErrReleased)

	for _, s := range servers {
		s.Cont()
	}
	require.Eventually(t, func() bool {
		err = lease.Release(t.Context())
		return !errors.Is(err, redlock.ErrNoQuorum)
	}, 5*time.Second, time.Millisecond)
	require.NoError(t, err)
	servers.await(t, "lock:x", false)
}

// failToSave makes a server refuse writes because it cannot save.
func failToSave(t *testing.T, s *realServer) {
	t.Helper()
	dir := s.admin.ConfigGet(t.Context(), "dir").Val()["dir"]
	require.NotEmpty(t, dir)
	require.NoError(t, os.RemoveAll(dir))
	require.NoError(t, s.admin.BgSave(t.Context()).Err())
	require.Eventually(t, func() bool {
		return redis.HasErrorPrefix(s.admin.Set(t.Context(), "probe", "1", time.Second).Err(), "MISCONF")
	}, 5*time.Second, 5*time.Millisecond)
}

// Where the servers refuse the release, the error says so in their words, and
// nothing keeps the lock alive.
func TestRelease_QuotesServersThatRefuseIt_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	for _, c := range []struct {
		name, word string
		args       []string
		fault      func(t *testing.T, s *realServer)
	}{
		{"NOREPL", "NOREPLICAS", nil, func(t *testing.T, s *realServer) {
			t.Helper()
			require.NoError(t, s.admin.ConfigSet(t.Context(), "min-replicas-to-write", "1").Err())
		}},
		{"MISCONF", "MISCONF", []string{"--save", "3600 1"}, failToSave},
	} {
		t.Run(c.name, func(t *testing.T) {
			servers := startServers(t, 3, c.args...)
			const ttl = 2 * time.Second
			l := servers.connected(t, redlock.WithTTL(ttl))
			lease := acquire(t, l, "x")

			for _, s := range servers[:2] {
				require.Eventually(t, func() bool { return s.admin.Exists(t.Context(), "lock:x").Val() == 1 }, 5*time.Second, time.Millisecond)
				c.fault(t, s)
			}

			at := time.Now()
			err := lease.Release(t.Context())
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			for _, s := range servers[:2] {
				require.ErrorContains(t, err, s.Addr())
			}
			require.ErrorContains(t, err, c.word)
			require.ErrorIs(t, lease.Err(), redlock.ErrReleased)
			require.ErrorIs(t, lease.Context().Err(), context.Canceled)

			// Nothing renews the keys that could not be deleted.
			for _, s := range servers[:2] {
				most := max(0, ttl-time.Since(at)) + 50*time.Millisecond // before the question, whose answer may be late
				require.LessOrEqual(t, s.admin.PTTL(t.Context(), "lock:x").Val(), most, "not extended")
				require.Eventually(t, func() bool { return s.admin.Exists(t.Context(), "lock:x").Val() == 0 }, 2*ttl, 5*time.Millisecond, "it dies with its TTL")
			}
		})
	}
}

func TestP07_Release_SucceedsForOneOfManyCallers(t *testing.T) {
	w := newWorld(t, setup{}) // real time: the goroutines are to meet as they will
	c := w.spy()
	const leases, callers = 50, 10
	for range leases {
		lease := acquire(t, c, "x")
		until := lease.Until()

		var done, again atomic.Int32
		start := make(chan struct{})
		var wg sync.WaitGroup
		for range callers {
			wg.Go(func() {
				<-start
				switch err := lease.Release(t.Context()); {
				case err == nil:
					done.Add(1)
				case errors.Is(err, redlock.ErrReleased) && !errors.Is(err, redlock.ErrLost):
					again.Add(1)
				}
			})
		}
		close(start)
		wg.Wait()

		require.EqualValues(t, 1, done.Load())
		require.EqualValues(t, callers-1, again.Load())
		require.Equal(t, until, lease.Until(), "it stays what it was…")
		require.ErrorIs(t, lease.Err(), redlock.ErrReleased, "…and Err tells")
	}

	require.NoError(t, c.Close()) // what is behind the callers' backs is over then
	require.LessOrEqual(t, c.count(backend.Release), leases*len(w.mems), "one release per lease and node")
}

func TestP08_Release_IsNotUndoneByARenewalInFlight(t *testing.T) {
	inWorld(t, setup{delay: 80 * time.Millisecond}, func(t *testing.T, w *world) {
		var r recorder
		l, rounds := w.spy(r.hooks()), testmain.Share(t, 500)
		for i := range rounds {
			lease := acquire(t, l, "x", redlock.WithTTL(300*time.Millisecond)) // renewed every 100 ms
			time.Sleep(125 * time.Millisecond * time.Duration(i) / time.Duration(rounds))
			require.NoError(t, lease.Release(t.Context()))
			for range 4 {
				w.gone("lock:x")
				time.Sleep(100 * time.Millisecond)
			}
		}

		require.Greater(t, l.count(backend.Extend), rounds*3/5, "renewals were in flight")
		require.Empty(t, r.read().lost)
		require.Empty(t, r.read().failed)
	})
}

func TestP08_Release_NeitherWaitsForASilentNodeNorLeavesItAKey(t *testing.T) {
	for _, o := range []outage{hanging, answersLost, killed} {
		for when, open := range map[string]func(*world, ...redlock.Option) *redlock.Locker{"before": (*world).locker, "after": (*world).connected} {
			inCase(t, o.name+" "+when+" connecting", setup{nodes: 5}, func(t *testing.T, w *world) {
				l := open(w)
				w.mems[:4].Delay(2 * time.Millisecond)
				o.begin(w.mems[4:])

				var acquires, releases []time.Duration
				for range 100 {
					var lease *redlock.Lease
					acquires = append(acquires, took(func() { lease = acquire(t, l, "x") }))
					releases = append(releases, took(func() { require.NoError(t, lease.Release(t.Context())) }))
				}

				for _, all := range [][]time.Duration{acquires, releases} {
					slices.Sort(all)
					require.LessOrEqual(t, all[94], 60*time.Millisecond, "p95")
					require.LessOrEqual(t, all[99], 250*time.Millisecond, "the node timeout")
				}

				o.end(w.mems[4:])
				time.Sleep(time.Second)
				w.gone("lock:x")
			})
		}
	}
}
