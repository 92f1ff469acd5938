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
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file is what an idle Locker does when its server hangs up.

// idleKinds make a Locker whose every vote is on the servers that they return.
var idleKinds = map[string]func(t *testing.T, opts ...redlock.Option) (*redlock.Locker, []*memnode.Node){
	"plain": func(t *testing.T, opts ...redlock.Option) (*redlock.Locker, []*memnode.Node) {
		mems := locktest.MemNodes(1)
		return locktest.OverMem(t, mems, append(opts, locktest.NoLog)...), mems
	},
	"three": func(t *testing.T, opts ...redlock.Option) (*redlock.Locker, []*memnode.Node) {
		mems := locktest.MemNodes(3)
		return locktest.OverMem(t, mems, append(opts, locktest.NoLog)...), mems
	},
	"sentinel": func(t *testing.T, opts ...redlock.Option) (*redlock.Locker, []*memnode.Node) {
		mems := locktest.MemNodes(1)
		return locktest.OverGroup(t, locktest.NewFakeGroup(mems).Names(0, 0, 0, 1, 2), append(opts, locktest.NoLog)...), mems
	},
	"endpoint": func(t *testing.T, opts ...redlock.Option) (*redlock.Locker, []*memnode.Node) {
		mems := locktest.MemNodes(1)
		return locktest.OverEndpoint(t, locktest.AddressOf(mems[0]), append(opts, locktest.NoLog)...), mems
	},
	"cluster": func(t *testing.T, opts ...redlock.Option) (*redlock.Locker, []*memnode.Node) {
		f := locktest.NewFakeCluster(3, 3)
		return locktest.OverFake(t, f.Votes(3, 0), append(opts, locktest.NoLog)...), f.Mems
	},
}

// idleService is a Locker that has been used, and its servers.
type idleService struct {
	*testing.T
	l    *redlock.Locker
	mems []*memnode.Node
}

func forEachIdleKind(t *testing.T, test func(s idleService)) {
	t.Helper()
	for name, open := range idleKinds {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, mems := open(t)
				s := idleService{t, l, mems}
				require.NoError(t, l.InitForce(t.Context()))
				require.NoError(t, s.try())
				time.Sleep(time.Minute)
				test(s)
			})
		})
	}
}

func (s idleService) try() error {
	return s.l.Do(s.Context(), "x", func(context.Context) error { return nil }, redlock.WithWait(0))
}

func (s idleService) each(do func(*memnode.Node)) {
	for _, n := range s.mems {
		do(n)
	}
}

// costOf returns how many connections and calls the servers get within d.
func (s idleService) costOf(d time.Duration) (cost int) {
	count := func(sign int) {
		s.each(func(n *memnode.Node) {
			dials, _ := n.Connections()
			cost += sign * (dials + n.Commands())
		})
	}
	count(-1)
	time.Sleep(d)
	count(1)
	return cost
}

func TestIdleLocker_SendsNothingOnAHealthyConnection(t *testing.T) {
	forEachIdleKind(t, func(s idleService) { require.Zero(s, s.costOf(time.Hour)) })
}

func TestIdleLocker_LetsAQuarantinePass(t *testing.T) {
	forEachIdleKind(t, func(s idleService) {
		for _, down := range []time.Duration{0, 5 * time.Second, node.VigilFor - time.Minute} {
			s.each((*memnode.Node).Kill)
			time.Sleep(down)
			s.each((*memnode.Node).Start)
			time.Sleep(35 * time.Second)
			require.NoError(s, s.try(), "after %v", down)
			time.Sleep(time.Minute)
			require.Zero(s, s.costOf(time.Hour), "after %v", down)
		}
	})
}

func TestIdleLocker_OutwaitsALoadingServer(t *testing.T) {
	forEachIdleKind(t, func(s idleService) {
		s.each((*memnode.Node).Kill)
		s.each((*memnode.Node).Start)
		s.each(func(n *memnode.Node) { n.RefuseAll(errors.New("LOADING Redis is loading the dataset in memory")) })
		time.Sleep(time.Minute)
		s.each(func(n *memnode.Node) { n.RefuseAll(nil) })
		time.Sleep(35 * time.Second)
		require.NoError(s, s.try())
	})
}

func TestIdleLocker_LeavesAnEmptyServerToTheNextCall(t *testing.T) {
	forEachIdleKind(t, func(s idleService) {
		require.NoError(s, errors.Join(s.try(), s.try())) // a comparison of the lists is still to come
		time.Sleep(2 * time.Second)
		require.NoError(s, s.try())
		time.Sleep(2 * time.Second)

		s.each((*memnode.Node).Forget)
		time.Sleep(time.Minute)
		require.Zero(s, s.costOf(time.Hour))

		s.each(func(n *memnode.Node) {
			for _, key := range n.Keys() {
				require.NotContains(s, key, "seal")
			}
		})

		require.ErrorIs(s, s.try(), redlock.ErrQuarantined)
		time.Sleep(25 * time.Second)
		require.NoError(s, s.try())
	})
}

// In cache mode an idle Locker keeps purging the ledger, which counts as use.
func TestIdleLocker_SealsAnEmptyServerInCacheMode(t *testing.T) {
	for name, open := range idleKinds {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, mems := open(t, redlock.WithCacheMode())
				s := idleService{t, l, mems}
				require.NoError(t, errors.Join(l.InitForce(t.Context()), s.try()))
				time.Sleep(time.Minute)

				s.each((*memnode.Node).Forget)
				time.Sleep(35 * time.Second)
				require.NoError(t, s.try())
			})
		})
	}
}

// What the Locker has seen of the empty server must not make it refuse a call after somebody has prepared it.
func TestIdleLocker_UsesAServerThatWasPreparedMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, mems := idleKinds["plain"](t)
		s := idleService{t, l, mems}
		require.NoError(t, errors.Join(l.InitForce(t.Context()), s.try()))
		time.Sleep(time.Minute)

		mems[0].Forget()
		time.Sleep(time.Minute)
		require.NoError(t, locktest.OverMem(t, mems, locktest.NoLog).InitForce(t.Context()))
		require.NoError(t, s.try())
	})
}

func TestIdleLocker_RestsAfterTheServersTimeout(t *testing.T) {
	forEachIdleKind(t, func(s idleService) {
		s.each((*memnode.Node).Reset)
		require.Positive(s, s.costOf(5*time.Second))
		if s.Name() == "TestIdleLocker_RestsAfterTheServersTimeout/plain" {
			_, open := s.mems[0].Connections()
			require.Zero(s, open)
		}

		s.each((*memnode.Node).Reset)
		require.Zero(s, s.costOf(time.Hour))
		require.NoError(s, s.try())
	})
}

// The others rest, and the seal needs their answers.
func TestIdleLocker_SealsOneOfThree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, mems := idleKinds["three"](t)
		s := idleService{t, l, mems}
		require.NoError(t, errors.Join(l.InitForce(t.Context()), s.try()))
		time.Sleep(time.Minute)

		mems[1].Reset()
		mems[2].Reset()
		time.Sleep(time.Minute)

		mems[0].Kill()
		mems[0].Start()
		time.Sleep(15 * time.Second)
		mems[1].Kill()
		require.NoError(t, s.try())
	})
}

func TestIdleLocker_GivesUpOnOneNodeWhileItSealsAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, mems := idleKinds["three"](t)
		s := idleService{t, l, mems}
		require.NoError(t, errors.Join(l.InitForce(t.Context()), s.try()))
		time.Sleep(time.Minute)

		mems[0].Kill()
		time.Sleep(time.Minute)
		mems[1].Kill()
		mems[1].Start()
		time.Sleep(time.Hour)

		mems[0].Start()
		require.Zero(t, s.costOf(time.Hour))
		require.NoError(t, s.try())
	})
}

func TestIdleLocker_DialsSeldomAndGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := locktest.MemNodes(1)[0]
		address := locktest.AddressOf(server)
		var downs int
		l := locktest.OverAddress(t, address, locktest.NoLog, redlock.WithHooks(redlock.Hooks{NodeDown: func(redlock.NodeEvent) { downs++ }}))
		s := idleService{t, l, nil}
		require.NoError(t, errors.Join(l.InitForce(t.Context()), s.try()))
		time.Sleep(time.Minute)

		before := address.Dials()
		server.Kill()
		time.Sleep(node.VigilFor + 2*time.Second)
		dials := address.Dials() - before
		require.InDelta(t, 115, dials, 45, "one in 4 to 8 s")

		time.Sleep(time.Hour)
		require.Equal(t, before+dials, address.Dials())
		synctest.Wait()
		require.Zero(t, downs, "no caller has missed the node")

		server.Start()
		require.ErrorIs(t, s.try(), redlock.ErrQuarantined, "a call does not fail by what the last dial has found")
	})
}

func TestIdleLocker_ThatHasNeverLockedDoesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, mems := idleKinds["plain"](t)
		require.NoError(t, l.InitForce(t.Context()))
		mems[0].Kill()
		mems[0].Start()
		require.Zero(t, idleService{t, l, mems}.costOf(time.Hour))
	})
}

// The tests of a full server are no use of the Locker, whose settings may be outdated.
func TestIdleLocker_DoesNotSealForItsWriteTests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 1)
		l := locktest.OverMem(t, mems, locktest.NoLog)
		mems[0].Refuse(backend.Try, errors.New("OOM command not allowed"))
		require.ErrorContains(t, l.Health(t.Context()).Err(), "mem0: health: OOM command not allowed")
		time.Sleep(time.Minute + 500*time.Millisecond)

		mems[0].Forget()
		mems[0].Refuse(backend.Try, nil)
		time.Sleep(time.Minute)
		require.False(t, isSealed(mems[0]))
	})
}
