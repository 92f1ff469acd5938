package lock_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

const (
	noVote     = "a node does not vote"
	votesAgain = "a node votes again"
)

// refuseWrites lets a node answer as a full server does, which still renews and releases. nil ends that.
func refuseWrites(n *memnode.Node, err error) {
	for _, op := range []backend.Op{backend.Acquire, backend.Register, backend.Try} {
		n.Refuse(op, err)
	}
}

var errNoMemory = errors.New("OOM command not allowed when used memory > 'maxmemory'")

// countLines returns how often the log has text, once all nodes have answered.
func countLines(log *locktest.ListHost, text string) int {
	synctest.Wait()
	return strings.Count(log.Said(), text)
}

// The errors take three ways to the log: as a known refusal, as any other reply to an acquire, and from the waiting call.
func TestLog_NamesWhyCallsWait(t *testing.T) {
	waits := map[string][]redlock.LockOption{"in line": nil, "in turn": {redlock.WithWait(0), redlock.WithQuorumWait(time.Hour)}}
	for _, cause := range []error{errNoMemory, errors.New("ERR quota exceeded"), errors.New("READONLY for maintenance")} {
		for _, k := range kinds {
			for how, opts := range waits {
				inCase(t, fmt.Sprintf("%.3s/%s/%s", cause, k.name, how), setup{nodes: 1}, func(t *testing.T, w *world) {
					log := &locktest.ListHost{}
					l := w.connected(logTo(log))
					refuseWrites(w.mems[0], cause)
					for range 20 {
						w.callers.Go(func() { _ = w.use(w.ctx, 0, l, k, 0, opts...) })
					}

					time.Sleep(29 * time.Second)
					require.Equal(t, 3, countLines(log, cause.Error()), log.Said())
					require.Equal(t, 3, countLines(log, "\n"), log.Said())

					refuseWrites(w.mems[0], nil)
					w.callers.Wait()
					require.Equal(t, 1, countLines(log, votesAgain), log.Said())
				})
			}
		}
	}
}

func TestLog_NamesWhyAJobIsNotAdmitted(t *testing.T) {
	inWorld(t, setup{nodes: 1}, func(t *testing.T, w *world) {
		log := &locktest.ListHost{}
		l := w.connected(logTo(log))
		w.refuse(errors.New("ERR no records"), backend.Eval)

		_, err := l.Acquire(w.ctx, "x", redlock.WithOncePer(time.Hour), redlock.WithWait(5*time.Second))
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.Equal(t, 1, countLines(log, "ERR no records"))
	})
}

func TestLog_NamesWhyAReleaseWaits(t *testing.T) {
	inWorld(t, setup{nodes: 1}, func(t *testing.T, w *world) {
		log := &locktest.ListHost{}
		lease := acquire(t, w.connected(logTo(log)), "x", redlock.WithQuorumWait(5*time.Second))
		w.refuse(errors.New("ERR not now"), backend.Release)

		require.ErrorIs(t, lease.Release(w.ctx), redlock.ErrNoQuorum)
		require.Equal(t, 1, countLines(log, "ERR not now"))
		require.Zero(t, countLines(log, noVote), "a release does not show that")
	})
}

func TestLog_NamesAMinorityThatDeniesLocks(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		log := &locktest.ListHost{}
		l := w.connected(logTo(log))
		refuseWrites(w.mems[1], errors.New("NOPERM no access"))

		lease := acquire(t, l, "x")
		require.Equal(t, 1, countLines(log, "NOPERM"))

		time.Sleep(time.Minute)
		require.Zero(t, countLines(log, votesAgain), "renewals need other rights")
		w.release(lease)
	})
}

func TestLog_FollowsAFullServerWithoutCallers(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		var r recorder
		log := &locktest.ListHost{}
		l := w.connected(logTo(log), r.hooks())
		refuseWrites(w.mems[1], errNoMemory)
		lease := acquire(t, l, "x")

		time.Sleep(15 * time.Second)
		w.mems[1].Kill()
		time.Sleep(5 * time.Second)
		w.mems[1].Start()
		time.Sleep(30 * time.Second)
		require.Zero(t, countLines(log, votesAgain), "neither a renewal nor a new connection shows that it takes locks")
		require.Equal(t, []string{"down mem1"}, r.read().outages)
		require.NoError(t, lease.Release(w.ctx))

		for range 20 { // the server hangs up on the idle client, at any phase of its tests
			time.Sleep(3100 * time.Millisecond)
			w.mems[1].Reset()
		}
		refuseWrites(w.mems[1], errors.New("READONLY for maintenance"))
		time.Sleep(time.Minute)
		require.Equal(t, []string{"down mem1"}, r.read().outages)

		refuseWrites(w.mems[1], nil)
		time.Sleep(time.Second)
		require.Equal(t, 1, countLines(log, votesAgain))
		require.Equal(t, []string{"down mem1", "up mem1"}, r.read().outages)

		refuseWrites(w.mems[1], errNoMemory)
		time.Sleep(time.Minute)
		require.Len(t, r.read().outages, 2, "the tests have ended")
	})
}

func TestLog_TellsOfEachLossOfData(t *testing.T) {
	restore := func(n *memnode.Node) { n.Restore(n.Snapshot()) }
	for name, c := range map[string]struct {
		lose         func(*memnode.Node)
		noticedFirst bool // by another client
		says         string
	}{
		"empty restart":  {(*memnode.Node).Forget, false, "has lost its data"},
		"flush":          {(*memnode.Node).Flush, false, "has lost its data"},
		"snapshot":       {restore, false, "it restarted or was promoted"},
		"sealed already": {(*memnode.Node).Flush, true, "another client has begun its quarantine"},
	} {
		inCase(t, name, setup{}, func(t *testing.T, w *world) {
			log := &locktest.ListHost{}
			l := w.connected(logTo(log))
			use := func(l *redlock.Locker, seconds int) {
				for range seconds {
					lease := acquire(t, l, "x")
					time.Sleep(time.Second)
					w.release(lease)
					synctest.Wait()
				}
			}

			use(l, 20)
			require.Empty(t, log.Said())
			for before := range 3 {
				c.lose(w.mems[1])
				if c.noticedFirst {
					newcomer := &locktest.ListHost{}
					use(w.locker(logTo(newcomer)), 1)
					require.Equal(t, 1, countLines(newcomer, "may have lost data"))
				}
				use(l, 10)
				require.Equal(t, before, countLines(log, votesAgain), "in quarantine")

				use(l, 20)
				require.Equal(t, before+1, countLines(log, c.says), log.Said())
				require.Equal(t, before+1, countLines(log, votesAgain))
				require.Zero(t, countLines(log, noVote))
			}
		})
	}
}

func TestLog_TellsOfNoLossAtAFirstStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, mems, log := callersOnly(t), locktest.MemNodes(3), &locktest.ListHost{}
		for who := range 5 {
			w.start(who, locktest.OverMem(t, mems, logTo(log)), plainKind, 0)
		}
		w.callers.Wait()
		require.Zero(t, countLines(log, `msg="redlock: a node`), log.Said())
	})
}

func TestLog_TellsAStandbyThatANodeIsBack(t *testing.T) {
	inWorld(t, setup{}, func(t *testing.T, w *world) {
		log := &locktest.ListHost{}
		leader := w.hold(hot)
		w.join(0, w.connected(logTo(log)), plainKind)

		w.mems[1].Forget()
		time.Sleep(10 * time.Second)
		require.Zero(t, countLines(log, votesAgain))
		time.Sleep(5 * time.Second)
		require.Equal(t, 1, countLines(log, votesAgain), log.Said())

		w.release(leader)
		w.callers.Wait()
	})
}

func TestLog_TakesNoBackupForALoss_OnRedis(t *testing.T) {
	server, log := startServers(t, 1), &locktest.ListHost{}
	l := server.locker(t, logTo(log), unhurried, redlock.WithBestEffort())
	use := func() {
		for range 3 {
			require.NoError(t, l.Do(t.Context(), "x", nothing))
		}
	}

	use()
	require.NoError(t, server[0].admin.ConfigSet(t.Context(), "repl-diskless-sync-delay", "0").Err())
	require.NoError(t, server[0].Backup(t.Context()))
	use()
	require.Empty(t, log.Said())

	hasSaved := func() bool { return server[0].admin.Save(t.Context()).Err() == nil } // once the backup's process has ended
	require.Eventually(t, hasSaved, 10*time.Second, time.Millisecond)
	require.NoError(t, server[0].Restart(t.Context(), false))
	use()
	require.Eventually(t, func() bool { return strings.Contains(log.Said(), "two holders") }, 10*time.Second, time.Millisecond)
}

func TestLog_SaysHowAJobEndedAfterItsLease(t *testing.T) {
	inWorld(t, setup{nodes: 1}, func(t *testing.T, w *world) {
		log := &locktest.ListHost{}
		err := w.connected(logTo(log)).Do(w.ctx, "x", func(context.Context) error {
			w.mems[0].Kill()
			time.Sleep(time.Minute)
			return nil
		}, redlock.WithOncePer(time.Hour))

		require.ErrorIs(t, err, redlock.ErrLost)
		require.Regexp(t, "too few nodes recorded.*returned nil", log.Said())
	})
}
