package nodes_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// answering are the calls that could say "free", "done" or "over".
func answering(ctx context.Context, ticket string) map[string]func(*redlock.Locker) error {
	return map[string]func(*redlock.Locker) error{
		"Inspect": func(l *redlock.Locker) error { _, err := l.Inspect(ctx, "x"); return err },
		"Held":    func(l *redlock.Locker) error { _, err := l.Held(ctx, ""); return err },
		"Break":   func(l *redlock.Locker) error { return l.Break(ctx, "x", "token") },
		"LastRun": func(l *redlock.Locker) error { _, err := l.LastRun(ctx, "x"); return err },
		"Job":     func(l *redlock.Locker) error { _, err := l.Job(ctx, "x"); return err },
		"Jobs":    func(l *redlock.Locker) error { _, err := l.Jobs(ctx, ""); return err },
		"Reset":   func(l *redlock.Locker) error { _, err := l.Reset(ctx, "x"); return err },
		"AskFor":  func(l *redlock.Locker) error { return l.AskFor(ctx, "x") },
		"Redeem":  func(l *redlock.Locker) error { _, err := l.Redeem(ctx, ticket); return err },
	}
}

// usedList returns three sealed nodes, a Locker that is connected to them, and a ticket that has expired.
func usedList(t *testing.T) (mems []*memnode.Node, l *redlock.Locker, ticket string) {
	t.Helper()
	mems = locktest.MemNodes(3)
	l = locktest.OverList(t, locktest.NodesAt(mems, 0, 1, 2), 1, locktest.NoLog)
	require.NoError(t, l.InitForce(t.Context()))
	require.NoError(t, l.Do(t.Context(), "job", func(context.Context) error { return nil }, redlock.WithOncePer(time.Hour)))
	lease, err := l.Acquire(t.Context(), "given")
	require.NoError(t, err)
	ticket, err = lease.Ticket(t.Context(), time.Second)
	require.NoError(t, err)
	time.Sleep(time.Minute)
	return mems, l, ticket
}

// editSeal changes the settings in the seal of a node.
func editSeal(t *testing.T, m *memnode.Node, edit func(*seal.Spec)) {
	t.Helper()
	const key = backend.SealPrefix + locktest.DefaultPrefix
	text, _, _ := m.Get(key)
	s, ok := seal.Parse(text)
	require.True(t, ok)
	edit(&s.Spec)
	m.Put(key, s.Text(s.At, s.Replid), 0)
}

func TestListNotInForce_FailsCallsWithErrConfig(t *testing.T) {
	for what, edit := range map[string]func(*seal.Spec){
		"retired":      func(s *seal.Spec) { s.Mode = seal.Retired },
		"moving":       func(s *seal.Spec) { s.Mode = seal.Moving },
		"void":         func(s *seal.Spec) { s.Mode = seal.Void },
		"a later list": func(s *seal.Spec) { s.List++ },
		"more nodes":   func(s *seal.Spec) { s.N = 5 },
	} {
		for method := range answering(t.Context(), "") {
			t.Run(what+"/"+method, func(t *testing.T) {
				for _, first := range []int{0, 2} { // all nodes, or only the one that answers last
					if what == "a later list" && first == 0 && method != "Redeem" {
						continue // the client has the list in force, and only votes need its version
					}
					synctest.Test(t, func(t *testing.T) {
						mems, connected, ticket := usedList(t)
						for _, m := range mems[first:] {
							editSeal(t, m, edit)
						}
						mems[2].Delay(locktest.NodeTimeoutOf(connected) / 3)
						keys := mems[0].Keys()

						for _, l := range []*redlock.Locker{connected, locktest.OverList(t, locktest.NodesAt(mems, 0, 1, 2), 1, locktest.NoLog)} {
							err := answering(t.Context(), ticket)[method](l)
							require.ErrorIs(t, err, redlock.ErrConfig)
							require.NotErrorIs(t, err, redlock.ErrNoQuorum)
							require.NotErrorIs(t, err, redlock.ErrTicket)
							require.NotErrorIs(t, err, redlock.ErrRedeemUnknown)
						}
						require.Subset(t, keys, mems[0].Keys(), "nothing was written")
					})
				}
			})
		}
	}
}

func TestARetiredListShowsNoRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, l, _ := usedList(t)
		require.NoError(t, l.Retire(t.Context()))
		run, err := l.LastRun(t.Context(), "job")
		require.Nil(t, run)
		require.ErrorContains(t, err, "was retired")
	})
}

// These seals leave the quorum as it is, so an operator may look, and break a lock.
func TestInspectAndBreak_WorkWhileTheQuorumIsUnchanged(t *testing.T) {
	for what, change := range map[string]func(*testing.T, []*memnode.Node){
		"no seals": func(_ *testing.T, mems []*memnode.Node) {
			for _, m := range mems {
				m.Delete(backend.SealPrefix + locktest.DefaultPrefix)
			}
		},
		"a later version of the same list": func(t *testing.T, mems []*memnode.Node) {
			for _, m := range mems {
				editSeal(t, m, func(s *seal.Spec) { s.List++ })
			}
		},
		"another max TTL": func(t *testing.T, mems []*memnode.Node) {
			for _, m := range mems {
				editSeal(t, m, func(s *seal.Spec) { s.MaxTTL *= 2 })
			}
		},
		"a leftover": func(t *testing.T, mems []*memnode.Node) {
			editSeal(t, mems[0], func(s *seal.Spec) { s.List, s.N = 0, 1 })
		},
		"a dead node": func(_ *testing.T, mems []*memnode.Node) { mems[0].Kill() },
		"a hung node": func(_ *testing.T, mems []*memnode.Node) { mems[0].Hang() },
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				// A ticket keeps the lock held after its Locker is closed.
				mems, giver, _ := usedList(t)
				lease, err := giver.Acquire(t.Context(), "x")
				require.NoError(t, err)
				_, err = lease.Ticket(t.Context(), time.Hour)
				require.NoError(t, err)
				require.NoError(t, giver.Close())
				change(t, mems)

				l := locktest.OverList(t, locktest.NodesAt(mems, 0, 1, 2), 1, locktest.NoLog)
				s, err := l.Inspect(t.Context(), "x")
				require.NoError(t, err)
				require.True(t, s.Known && s.Held)
				held, err := l.Held(t.Context(), "")
				require.NoError(t, err)
				require.Len(t, held, 1)
				require.NoError(t, l.Break(t.Context(), "x", s.Token))
			})
		})
	}
}

// Nodes that do not show their seals may be retired.
func TestUnreadableSeals_LeaveTheStateOfALockUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems, l, _ := usedList(t)
		for _, m := range mems[1:] {
			m.Refuse(backend.Check, errors.New("BUSY"))
		}

		s, err := l.Inspect(t.Context(), "x")
		require.NoError(t, err)
		require.False(t, s.Known)
		for _, method := range []string{"Held", "Break", "Jobs", "AskFor"} {
			require.ErrorIs(t, answering(t.Context(), "")[method](l), redlock.ErrNoQuorum, method)
		}
	})
}

func TestRetiredCluster_FailsCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(3, 3)
		l := locktest.OverFake(t, f.Votes(3), locktest.NoLog)
		require.NoError(t, l.InitForce(t.Context()))
		calls := answering(t.Context(), "")
		delete(calls, "Redeem")

		for method, call := range calls {
			require.NoError(t, call(l), method)
		}

		require.NoError(t, locktest.OverFake(t, f.Votes(3), locktest.NoLog).Retire(t.Context()))
		for method, call := range calls {
			require.ErrorContains(t, call(l), "was retired", method)
		}
	})
}
