package nodes_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/locate"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file is how long locks pause after the events of ordinary days. test/guards has what must not cut a pause.

const pauseTTL = 10 * time.Second

// shortPause is a quarantine without the wait for an old master.
var shortPause = seal.Quarantine(pauseTTL)

// shard is the only vote of its clients: a master, and a replica that can take its place.
type shard struct {
	old, heir *memnode.Node
	client    func() *redlock.Locker
	name      func() // lets clients find the heir
}

// listingAddress is an endpoint whose clients reach the replica that its server lists.
type listingAddress struct {
	*locktest.MovingAddress
	replica *memnode.Node
}

func (a listingAddress) ReplicaAt(string) backend.Dialer { return a.replica.Dialer() }

// eachShard plays a scenario on each kind of vote whose master may change, with a client that has not connected yet.
func eachShard(t *testing.T, scenario func(t *testing.T, s shard, l *redlock.Locker)) {
	t.Helper()
	opts := []redlock.Option{redlock.WithMaxTTL(pauseTTL), redlock.WithTTL(pauseTTL), locktest.NoLog}

	for kind, build := range map[string]func(t *testing.T) shard{
		"sentinel": func(t *testing.T) shard {
			f := locktest.NewFakeGroup(locktest.MemNodes(2)).Names(0, 1)
			return shard{f.Mems[0], f.Mems[1], func() *redlock.Locker { return locktest.OverGroup(t, f, opts...) }, func() { f.Names(1, 2).Now() }}
		},
		"cluster": func(t *testing.T) shard {
			f := locktest.NewFakeCluster(2, 1)
			f.ListDeposed(0, 1)
			return shard{f.Mems[0], f.Mems[1], func() *redlock.Locker { return locktest.OverFake(t, f.Votes(1, 0, 1), opts...) }, func() { f.Give(f.Those(0), 1, 7) }}
		},
		"endpoint": func(t *testing.T) shard {
			mems := locktest.MemNodes(2)
			a := listingAddress{new(locktest.MovingAddress), mems[0]}
			a.Lead(mems[0])
			return shard{mems[0], mems[1], func() *redlock.Locker { return locktest.OverEndpoint(t, a, opts...) }, func() { a.Lead(mems[1]) }}
		},
	} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := build(t)
				require.NoError(t, s.client().InitForce(t.Context()))
				scenario(t, s, s.client())
			})
		})
	}
}

// handOver is a planned failover: the replica has everything, and the old master follows it and ends its connections.
func (s shard) handOver() {
	s.old.Demote()
	s.heir.TakeOver(s.old.Snapshot())
	s.old.Follow(s.heir, locktest.FakeAddr(0))
	s.old.Reset()
	s.name()
}

// holdThrough holds a name, and returns what requires it to be held still when all quarantines are over.
func holdThrough(t *testing.T, l *redlock.Locker) (requireHeld func()) {
	t.Helper()
	held, err := l.Acquire(t.Context(), "held")
	require.NoError(t, err)
	time.Sleep(time.Second)
	return func() {
		t.Helper()
		time.Sleep(shortPause + trust.DeposedFor)
		require.NoError(t, held.Err())
		require.NoError(t, held.Release(t.Context()))
	}
}

func requireFree(t *testing.T, l *redlock.Locker, opts ...redlock.LockOption) {
	t.Helper()
	lease, err := l.TryAcquire(t.Context(), "x", opts...)
	require.NoError(t, err)
	require.NoError(t, lease.Release(t.Context()))
}

// After a backup of the master, old and new clients acquire at the first try, and a lease from before stays held.
func TestABackupCostsNothing(t *testing.T) {
	eachShard(t, func(t *testing.T, s shard, l *redlock.Locker) {
		requireHeld := holdThrough(t, l)
		for _, opts := range [][]redlock.LockOption{nil, {redlock.WithFencing()}, {redlock.WithFair(), redlock.WithLabel("a")}} {
			requireFree(t, l, opts...)
			s.old.BackUp()
			requireFree(t, l, opts...)
			s.old.BackUp()
			requireFree(t, s.client(), opts...)
		}

		other := s.client()
		for range 2 {
			_, err := other.TryAcquire(t.Context(), "held")
			require.ErrorIs(t, err, redlock.ErrHeld)
			require.NoError(t, other.Health(t.Context()).Err())
			s.old.BackUp()
		}

		require.NoError(t, other.Health(t.Context()).Err())
		requireHeld()
	})
}

func TestTicket_SurvivesABackup(t *testing.T) {
	eachShard(t, func(t *testing.T, s shard, l *redlock.Locker) {
		lease, err := l.Acquire(t.Context(), "x")
		require.NoError(t, err)
		s.old.BackUp()
		ticket, err := lease.Ticket(t.Context(), time.Hour)
		require.NoError(t, err)
		s.old.BackUp()
		lease, err = s.client().Redeem(t.Context(), ticket)
		require.NoError(t, err)
		require.NoError(t, lease.Release(t.Context()))
	})
}

// A seal in data of 0.2 has no origin. The first client that locks adds it.
func TestBackup_CausesNoQuarantineAfterASealWithoutAnOrigin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(1)
		l := locktest.OverMem(t, mems, locktest.NoLog)
		require.NoError(t, l.InitForce(t.Context()))
		mems[0].Delete(backend.OriginPrefix + locktest.DefaultPrefix)
		requireFree(t, locktest.OverMem(t, mems))
		synctest.Wait()
		mems[0].BackUp()
		requireFree(t, l)
	})
}

func TestEviction_CausesOnlyTheShortQuarantine(t *testing.T) {
	eachShard(t, func(t *testing.T, s shard, _ *redlock.Locker) {
		s.old.SetMaxMemory(1<<20, "allkeys-lru")
		l := s.client()
		requireHeld := holdThrough(t, l)

		for range 2 { // the second one comes in the quarantine of the first
			time.Sleep(5 * time.Second)
			s.old.Put("cached", "1", 0)
			s.old.Evict("cached")
			_, err := l.TryAcquire(t.Context(), "x")
			require.ErrorIs(t, err, redlock.ErrQuarantined)
		}

		require.InDelta(t, shortPause.Seconds(), locktest.TimeToAcquire(t, s.client(), "x").Seconds(), 0.6) // a waiter asks twice a second
		requireFree(t, l)
		requireHeld()
	})
}

// A full cache evicts again and again, and now one client seals it and now another.
func TestEviction_SealedByOtherClientsBlocksNoIdleClient(t *testing.T) {
	eachShard(t, func(t *testing.T, s shard, _ *redlock.Locker) {
		s.old.SetMaxMemory(1<<20, "allkeys-lru")
		rested := s.client()
		requireFree(t, rested)
		requireHeld := holdThrough(t, s.client())

		for range 30 {
			other := s.client()
			s.old.Put("cached", "1", 0)
			s.old.Evict("cached")
			_, err := other.TryAcquire(t.Context(), "x")
			require.ErrorIs(t, err, redlock.ErrQuarantined)
			require.NoError(t, other.Close())
			s.old.Put("cached", "1", 0)
			s.old.Evict("cached")
			time.Sleep(700 * time.Millisecond)
		}

		_, err := s.client().Seal(t.Context(), 0)
		require.NoError(t, err)
		time.Sleep(shortPause + time.Second)
		requireFree(t, rested)
		requireHeld()
	})
}

// After a failover that loses no write, a lock is granted within a second, and a lease from before stays held.
func TestAPlannedFailoverCostsNothing(t *testing.T) {
	eachShard(t, func(t *testing.T, s shard, l *redlock.Locker) {
		requireHeld := holdThrough(t, l)
		s.old.BackUp() // its first replica
		locktest.TimeToAcquire(t, l, "x")
		time.Sleep(4 * time.Second)

		s.handOver()
		require.Less(t, locktest.TimeToAcquire(t, l, "x"), time.Second)
		_, err := s.client().TryAcquire(t.Context(), "held")
		require.ErrorIs(t, err, redlock.ErrHeld)
		requireHeld()
	})
}

// Nobody was connected at the failover, and the first to come does not wait.
func TestAPlannedFailoverWithoutClients(t *testing.T) {
	eachShard(t, func(t *testing.T, s shard, l *redlock.Locker) {
		s.handOver()
		time.Sleep(time.Hour)
		requireFree(t, l)
	})
}

// The old master follows a moment after the first client has sealed the new one. That client has gone by then.
func TestAnotherClientEndsTheQuarantine(t *testing.T) {
	eachShard(t, func(t *testing.T, s shard, l *redlock.Locker) {
		s.old.Demote()
		s.heir.TakeOver(s.old.Snapshot())
		s.name()
		_, err := l.TryAcquire(t.Context(), "x")
		require.ErrorIs(t, err, redlock.ErrQuarantined)
		require.NoError(t, l.Close())

		waiters := []*redlock.Locker{s.client(), s.client()}
		for _, l := range waiters {
			_, err := l.TryAcquire(t.Context(), "x")
			require.ErrorIs(t, err, redlock.ErrQuarantined)
		}

		time.Sleep(200 * time.Millisecond)
		s.old.Follow(s.heir, locktest.FakeAddr(0))
		for _, l := range waiters {
			require.Less(t, locktest.TimeToAcquire(t, l, "x"), time.Second)
		}
	})
}

// Another client ends the quarantine, and the holder's renewal sees that before its own inquiry does.
func TestARenewalFindsTheQuarantineEnded(t *testing.T) {
	eachShard(t, func(t *testing.T, s shard, l *redlock.Locker) {
		held, err := l.Acquire(t.Context(), "held")
		require.NoError(t, err)

		s.old.Demote()
		s.heir.TakeOver(s.old.Snapshot())
		s.old.Reset()
		s.name()
		time.Sleep(time.Second)
		for range 2 { // the first may go to the old master
			_, err = l.TryAcquire(t.Context(), "x")
			require.Error(t, err)
			time.Sleep(250 * time.Millisecond)
		}

		s.old.Follow(s.heir, locktest.FakeAddr(0))
		requireFree(t, s.client())
		require.NoError(t, held.Extend(t.Context(), pauseTTL))
		require.Less(t, locktest.TimeToAcquire(t, l, "x"), time.Second)
	})
}

// While clients change from a plain address to an endpoint's, the plain ones meet the others' origins.
func TestAPlainClientLearnsOfAHandover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(2)
		a := listingAddress{new(locktest.MovingAddress), mems[0]}
		a.Lead(mems[0])
		l := locktest.OverEndpoint(t, a, locktest.NoLog)
		require.NoError(t, l.InitForce(t.Context()))

		mems[0].Demote()
		mems[1].TakeOver(mems[0].Snapshot())
		mems[0].Reset()
		a.Lead(mems[1])
		time.Sleep(time.Second)

		plain := locktest.OverMem(t, mems[1:], redlock.WithMaxTTL(time.Second), locktest.NoLog)
		for _, client := range []*redlock.Locker{l, plain} {
			_, err := client.TryAcquire(t.Context(), "x")
			require.ErrorIs(t, err, redlock.ErrQuarantined)
		}

		mems[0].Follow(mems[1], locktest.FakeAddr(0))
		require.Less(t, locktest.TimeToAcquire(t, plain, "x"), time.Second)
	})
}

func TestQuarantine_CountsFromWhenTheOldMasterSteppedDown(t *testing.T) {
	eachShard(t, func(t *testing.T, s shard, l *redlock.Locker) {
		requireHeld := holdThrough(t, l)

		s.heir.TakeOver(s.old.Snapshot())
		s.old.Put("lost", "1", 0)
		s.old.Reset()
		s.name()
		time.Sleep(2 * locate.LookupTTL) // until then a look-up of before may lead to the old master, which still grants

		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		_, err := l.Acquire(ctx, "x")
		require.ErrorIs(t, err, redlock.ErrQuarantined)

		s.old.Follow(s.heir, locktest.FakeAddr(0))
		pause := locktest.TimeToAcquire(t, l, "x")
		require.GreaterOrEqual(t, pause, shortPause)
		require.Less(t, pause, shortPause+1100*time.Millisecond)
		requireFree(t, s.client())
		requireHeld()
	})
}

// A client that is far away cannot tell that the clocks agree, so it gets the shorter quarantine only.
func TestPlannedHandover_CostsADistantClientTheShortQuarantine(t *testing.T) {
	eachShard(t, func(t *testing.T, s shard, l *redlock.Locker) {
		s.old.Delay(20 * time.Millisecond)
		s.heir.Delay(20 * time.Millisecond)
		requireHeld := holdThrough(t, l)
		s.handOver()
		require.InDelta(t, shortPause.Seconds()+1, locktest.TimeToAcquire(t, l, "x").Seconds(), 1)
		requireHeld()
	})
}

// A client that has seen two terms of an endpoint rests, while the server restarts empty and another client seals it.
func TestIdleClient_AcceptsANewerTermOfAnEndpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewPromotion(t, locktest.NoLog)
		for range 2 {
			p.Old.Flush()
			locktest.TimeToAcquire(t, p.A, "x")
		}

		time.Sleep(time.Minute)
		p.One.Lead(nil)
		p.Old.Forget()
		requireHeld := holdThrough(t, p.B)

		p.One.Lead(p.Old)
		time.Sleep(time.Second)
		requireFree(t, p.A)
		requireHeld()
	})
}
