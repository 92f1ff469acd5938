package nodes_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// version1 behaves at a server as clients do that know version 1 of what stands there: they
// read and write the seal and the quarantine, and know nothing of a term.
type version1 struct {
	conn backend.Conn
	spec seal.Spec
	q    time.Duration

	text   string    // the seal that was read last…
	since  time.Time // …and when first
	before time.Time // when another one was read last
	passed bool
}

func newVersion1(t *testing.T, n *memnode.Node, l *redlock.Locker) *version1 {
	t.Helper()
	conn, err := n.Dialer().Dial(t.Context(), time.Second)
	require.NoError(t, err)
	t.Cleanup(conn.Close)
	return &version1{conn: conn, spec: locktest.NodesOf(l).Voters[0].Spec(), q: locktest.NodesOf(l).Voters[0].Quarantine()}
}

func (v *version1) do(t *testing.T, c backend.Call) backend.Reply {
	t.Helper()
	c.SealKey, c.QuarantineKey = "redlock:seal:lock:", "redlock:quarantine:lock:"
	var r [1]backend.Reply
	require.NoError(t, backend.Do(v.conn, []backend.Call{c}, r[:]))
	return r[0]
}

// locks tries to have x, and says whether the node's vote counts and was granted.
func (v *version1) locks(t *testing.T, token string) bool {
	t.Helper()
	set := v.do(t, backend.Call{Op: backend.Acquire, Key: "lock:x", Token: token, TTL: time.Second})
	r, now := v.do(t, backend.Call{Op: backend.Check}), time.Now()
	if v.counts(t, &r, now) {
		return set.Code == backend.OK
	}
	v.do(t, backend.Call{Op: backend.Release, Key: "lock:x", Token: token})
	return false
}

// counts judges the seal, and writes one where it is missing or of another replid.
func (v *version1) counts(t *testing.T, r *backend.Reply, now time.Time) bool {
	t.Helper()
	kind, got := v.spec.Kind(r.Seal, r.Replid)
	require.NotEqual(t, seal.Foreign, kind, "it is shut out by %q", r.Seal)
	if kind != seal.Ours {
		v.do(t, backend.Call{
			Op: backend.Seal, Value: v.spec.Text(time.Duration(now.UnixNano()), r.Replid), TTL: clock.CeilMillis(v.q),
			SealWrite: backend.SealWrite{Expect: r.Seal},
		})
		v.before = now
		return false
	}

	if r.Seal != v.text {
		v.text, v.since, v.passed = r.Seal, now, false
	} else if v.passed {
		v.before = now
		return !r.Quarantined
	}

	if r.Quarantined {
		return false
	}

	left := min(got.At+v.q-time.Duration(now.UnixNano()), v.q-now.Sub(v.since))
	if !v.before.IsZero() {
		left = max(left, v.q-now.Sub(v.before))
	}

	v.passed = got.At == 0 || left <= 0
	if v.passed {
		v.before = now
	}
	return v.passed
}

// Clients of both versions exclude each other at the master of a Sentinel group, whoever
// sealed it, also after a failover; and neither shuts the other out.
func TestClientsOfVersion1_ShareLocksWithThisVersion(t *testing.T) {
	for name, oldFirst := range map[string]bool{"sealed by version 1": true, "sealed by this version": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.MemNodes(2)
				f := locktest.NewFakeGroup(mems).Names(0, 1)
				l := locktest.OverGroup(t, f)

				seal := func(old *version1) { // after which a quarantine runs
					if oldFirst {
						require.False(t, old.locks(t, "old"))
						return
					}
					_, err := l.TryAcquire(t.Context(), "x")
					require.ErrorIs(t, err, redlock.ErrQuarantined)
					synctest.Wait()
				}

				both := func(old *version1) {
					t.Helper()
					require.NoError(t, l.Do(t.Context(), "x", func(context.Context) error {
						require.False(t, old.locks(t, "old"), "this version holds it")
						return nil
					}, redlock.WithWait(time.Second)))
					require.True(t, old.locks(t, "old"), "and version 1 is not shut out")
					_, err := l.TryAcquire(t.Context(), "x")
					require.ErrorIs(t, err, redlock.ErrHeld)
					old.do(t, backend.Call{Op: backend.Release, Key: "lock:x", Token: "old"})
				}

				old := newVersion1(t, mems[0], l)
				seal(old)
				time.Sleep(old.q + time.Second)

				// This version rewrites a seal of version 1 during these rounds. Its own seal has its final text before them.
				before, _, _ := mems[0].Get("redlock:seal:lock:")
				for range 3 {
					both(old)
					time.Sleep(old.q)
				}
				after, _, _ := mems[0].Get("redlock:seal:lock:")
				require.Equal(t, oldFirst, after != before, "the seal was %q, and is %q", before, after)
				require.Contains(t, after, "|+0|", "the seal has a term, and its quarantine is over")

				// After a failover the new master is in quarantine for both versions, and then they exclude each other there.
				mems[1].Restore(mems[0].Snapshot())
				mems[1].Promote()
				f.Names(1, 2).Now()
				time.Sleep(1500 * time.Millisecond)
				old = newVersion1(t, mems[1], l)
				seal(old)
				_, err := l.TryAcquire(t.Context(), "x")
				require.ErrorIs(t, err, redlock.ErrQuarantined)
				require.False(t, old.locks(t, "old"))

				time.Sleep(old.q + time.Second)
				both(old)
				require.Contains(t, mems[1].Keys(), backend.TermPrefix+locktest.DefaultPrefix, "the term is there now")
				both(newVersion1(t, mems[1], l))
			})
		})
	}
}

// Clients of version 2 say nothing of their lists, and mind nothing that others say: nobody is warned
// of them, they exclude each other, and Init takes a node for new on which only a list stands.
func TestClientsOfVersion2_ShareLocksAndCauseNoWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := locktest.MemNodes(4)
		mems := all[:3]
		old := locktest.OverMem(t, mems)
		oldWithOtherList := locktest.OverMem(t, []*memnode.Node{all[0], all[1], all[3]})
		locktest.StopListWatch(old, oldWithOtherList)

		// The client of this version holds x, and fails the test if it ever warns. It would warn of the other list if that
		// were published.
		h := calm(t, "x", locktest.NodesAt(mems, 0, 1, 2))
		for range 5 {
			_, err := old.TryAcquire(t.Context(), "x")
			require.ErrorIs(t, err, redlock.ErrHeld)
			require.NoError(t, old.Do(t.Context(), "y", func(context.Context) error {
				_, err := h.TryAcquire(t.Context(), "y")
				require.ErrorIs(t, err, redlock.ErrHeld)
				return nil
			}))
			require.NoError(t, oldWithOtherList.Do(t.Context(), "z", func(context.Context) error { return nil }))
			time.Sleep(nodeset.ListsEvery)
		}

		require.Empty(t, strangers(t, locktest.NodesAt(mems, 0, 1, 2)))
		require.NoError(t, h.Close())
		require.NoError(t, oldWithOtherList.Close())
		time.Sleep(10 * time.Second)

		// Only the key of the lists is left on each server, so Init takes the servers for new.
		for _, m := range mems {
			for _, key := range m.Keys() {
				if key != backend.ListsPrefix+locktest.DefaultPrefix {
					m.Delete(key)
				}
			}
			require.Equal(t, []string{backend.ListsPrefix + locktest.DefaultPrefix}, m.Keys())
		}

		require.NoError(t, old.Init(t.Context()))
		require.NoError(t, old.Do(t.Context(), "x", func(context.Context) error { return nil }, redlock.WithWait(0)))
	})
}
