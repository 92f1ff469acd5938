package guards_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file has a scenario for each condition under which a quarantine is spared, shortened or ended. In each, all other
// conditions hold, and a rival gets the name of a lease unless the whole quarantine is kept.

const (
	originKey     = backend.OriginPrefix + locktest.DefaultPrefix
	quarantineKey = "redlock:quarantine:" + locktest.DefaultPrefix
	lockKey       = locktest.DefaultPrefix + "x"
)

func scenarioRestartedServer(t *testing.T) string {
	return playPause(t, trust.Address, func(s *shard) *redlock.Locker {
		s.grants(s.a, 1)
		s.restartsWithoutLock(s.a)
		return s.client(s.a, 1)
	})
}

func scenarioReplicaMeanwhile(t *testing.T) string {
	return playPause(t, trust.Address, func(s *shard) *redlock.Locker {
		s.grants(s.a, 1)
		s.a.Restore(s.early)
		return s.client(s.a, 1)
	})
}

func scenarioRestartBehindProxy(t *testing.T) string {
	return playPause(t, trust.Address, func(s *shard) *redlock.Locker {
		rival := locktest.Through(s.t, s.servers[:1], func(_ int, calls []backend.Call, replies []backend.Reply, _ locktest.Run) error {
			return s.a.Exec(s.a.NewSession(), calls, replies)
		}, redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second))
		s.tries(rival)
		s.grants(s.a, 1)
		s.restartsWithoutLock(s.a)
		return rival
	})
}

func scenarioPolicySetRight(t *testing.T) string {
	return playPause(t, trust.Address, func(s *shard) *redlock.Locker {
		s.grants(s.a, 1)
		s.evicts(s.a, lockKey)
		s.a.SetMaxMemory(0, "noeviction")
		return s.client(s.a, 1)
	})
}

// An eviction is no reason to wait for an old master, and none to stop waiting for one.

func scenarioSealWithoutOrigin(t *testing.T) string {
	return playPause(t, trust.Sentinel, func(s *shard) *redlock.Locker {
		s.evicts(s.a, "other")
		s.goesOn(s.a, 1)
		s.c.TakeOver(s.a.Snapshot())
		calm, _, _ := s.c.Get(originKey)
		s.tries(s.client(s.c, 2))
		s.c.Put(originKey, calm, 0) // data of 0.x: the seal was written without an origin
		s.evicts(s.c, quarantineKey)
		return s.client(s.c, 2)
	})
}

func scenarioEvictedAndBack(t *testing.T) string {
	return playPause(t, trust.Sentinel, func(s *shard) *redlock.Locker {
		s.b.TakeOver(s.early)
		s.goesOn(s.b, 2)
		s.a.SetMaxMemory(1<<20, "allkeys-lru")
		rival := s.client(s.a, 1)
		rival.Check(s.t.Context()) // it follows a without a gap, so only the epoch shows the master in between
		s.sentinels.Names(0, 3).Now()
		_, err := locktest.NodesOf(rival).Groups[0].Master(0)
		require.NoError(s.t, err)
		s.evicts(s.a, "other")
		return rival
	})
}

func scenarioEvictedAndNamedAnew(t *testing.T) string {
	return playPause(t, trust.Sentinel, func(s *shard) *redlock.Locker {
		s.b.TakeOver(s.early)
		s.goesOn(s.b, 2)
		s.evicts(s.a, "other")
		rival := s.client(s.a, 1)
		s.sentinels.Now()
		return rival
	})
}

func scenarioEvictedQuarantine(t *testing.T) string {
	return playPause(t, trust.Sentinel, func(s *shard) *redlock.Locker {
		s.goesOn(s.a, 1)
		s.c.TakeOver(s.early)
		s.tries(s.client(s.c, 2))
		s.evicts(s.c, quarantineKey)
		return s.client(s.c, 2)
	})
}

// The master whose seal was copied is not the only one to wait for.

func scenarioTookOverFromAnother(t *testing.T) string {
	return playPause(t, endpoint, func(s *shard) *redlock.Locker {
		s.b.TakeOver(s.early)
		unsealed := s.b.Snapshot()
		s.goesOn(s.b, 2)
		s.handsOver(unsealed)
		return s.client(s.c, 3)
	})
}

func scenarioHeirFromSnapshot(t *testing.T) string {
	return playPause(t, trust.Sentinel, func(s *shard) *redlock.Locker {
		s.a.Demote()
		s.c.TakeOver(s.early)
		s.grants(s.c, 2)
		s.c.Forget()
		s.c.Restore(s.early)
		s.follows(s.a)
		return s.client(s.c, 2)
	})
}

func scenarioFailoverInQuarantine(t *testing.T) string {
	return playPause(t, trust.Sentinel, func(s *shard) *redlock.Locker {
		s.grants(s.a, 1)
		s.restartsWithoutLock(s.a)
		s.tries(s.client(s.a, 1))
		s.handsOver(s.a.Snapshot())
		return s.client(s.c, 2)
	})
}

func scenarioLongerLeases(t *testing.T) string {
	return playPause(t, trust.Sentinel, func(s *shard) *redlock.Locker {
		long := s.client(s.a, 1, redlock.WithMaxTTL(time.Minute), redlock.WithTTL(time.Minute))
		require.NoError(s.t, long.Reseal(s.t.Context()))
		s.holds(long, redlock.WithoutRenewal())
		require.NoError(s.t, s.client(s.a, 1).Reseal(s.t.Context()))
		rival := s.client(s.a, 1)
		s.tries(rival)
		s.handsOver(s.early)
		s.sentinels.Names(2, 2).Now()
		time.Sleep(trust.ConfirmationTTL)
		_, _ = rival.Inspect(s.t.Context(), "x") // an acquire is not sent to a node that abstains
		return rival
	})
}

func scenarioTwoFailovers(t *testing.T) string {
	return playPause(t, trust.Sentinel, func(s *shard) *redlock.Locker {
		s.b.TakeOver(s.early)
		s.grants(s.b, 2)
		s.handsOver(s.early)
		return s.client(s.c, 3)
	})
}

func scenarioMasterBetween(t *testing.T) string {
	return playPause(t, trust.Bucket, func(s *shard) *redlock.Locker {
		s.b.TakeOver(s.early)
		s.goesOn(s.b, 2)
		s.handsOver(s.early)
		rival := s.client(s.c, 3)
		s.members.ListReplica(0, 2)
		s.members.ListDeposed(1, 2)
		return rival
	})
}

// scenarioStrangerAnswersInquiry is scenarioMasterBetween, where the address of that master leads to a replica.
func scenarioStrangerAnswersInquiry(t *testing.T) string {
	return playPause(t, trust.Bucket, func(s *shard) *redlock.Locker {
		s.b.TakeOver(s.early)
		s.goesOn(s.b, 2)
		s.handsOver(s.early)
		s.client(s.c, 3) // sets s.members
		s.members.ListReplica(0, 2)
		s.members.ListDeposed(1, 2)

		network := locktest.NewClusterNet(s.members)
		network.Lead(locktest.FakeAddr(1), s.members, 0)
		return locktest.OverFake(s.t, network.Votes(1, locktest.FakeAddr(2)), locktest.NoLog)
	})
}

func scenarioReplicaBetween(t *testing.T) string {
	return playPause(t, trust.Bucket, func(s *shard) *redlock.Locker {
		rival := s.deposedBetween()
		s.members.ListReplica(0, 2)
		s.members.ListReplica(1, 2)
		return rival
	})
}

func scenarioRestartedBetween(t *testing.T) string {
	return playPause(t, trust.Bucket, func(s *shard) *redlock.Locker {
		s.b.TakeOver(s.early)
		s.grants(s.b, 2)
		s.b.Forget()
		s.b.Follow(s.a, locktest.FakeAddr(1)) // as its snapshot has it
		s.handsOver(s.early)
		rival := s.client(s.c, 3)
		s.members.ListReplica(0, 2)
		s.members.ListReplica(1, 2)
		return rival
	})
}

func scenarioStrayReplica(t *testing.T) string {
	return playPause(t, trust.Bucket, func(s *shard) *redlock.Locker {
		rival := s.deposedBetween()
		s.members.ListDeposed(0, 1)
		s.members.ListReplica(1, 0)
		return rival
	})
}

// The old master has not stood down.

func scenarioAnotherReplica(t *testing.T) string {
	return playPause(t, trust.Sentinel, func(s *shard) *redlock.Locker {
		s.goesOn(s.a, 1)
		s.c.TakeOver(s.early)
		s.follows(s.b)
		return s.client(s.c, 2)
	})
}

func scenarioStillMaster(t *testing.T) string {
	return playPause(t, trust.Sentinel, func(s *shard) *redlock.Locker {
		s.goesOn(s.a, 1)
		s.c.TakeOver(s.early)
		s.b.Follow(s.c, locktest.FakeAddr(0)) // it announces the old master's address
		return s.client(s.c, 2)
	})
}

// It has, and the new master lacks a lease all the same.

func scenarioOwnHistory(t *testing.T) string {
	return playPause(t, endpoint, func(s *shard) *redlock.Locker {
		s.a.TakeOver(s.early)
		s.grants(s.a, 2)
		s.a.Demote()
		s.c.TakeOver(s.early)
		s.b.Follow(s.c, locktest.FakeAddr(0))
		return s.client(s.c, 3)
	})
}

func scenarioLaggingHeir(t *testing.T) string {
	return playPause(t, trust.Sentinel, func(s *shard) *redlock.Locker {
		s.grants(s.a, 1)
		s.handsOver(s.early)
		return s.client(s.c, 2)
	})
}

func scenarioFreedBacklog(t *testing.T) string {
	return playPause(t, trust.Sentinel, func(s *shard) *redlock.Locker {
		s.grants(s.a, 1)
		s.c.TakeOver(s.early)
		s.tries(s.client(s.c, 2))
		s.c.BackUp()
		s.follows(s.a)
		return s.client(s.c, 2)
	})
}

func scenarioOldEvicted(t *testing.T) string {
	return playPause(t, trust.Sentinel, func(s *shard) *redlock.Locker {
		s.grants(s.a, 1)
		s.evicts(s.a, lockKey)
		s.handsOver(s.a.Snapshot())
		return s.client(s.c, 2)
	})
}

func scenarioHeirEvicted(t *testing.T) string {
	return playPause(t, trust.Sentinel, func(s *shard) *redlock.Locker {
		s.grants(s.a, 1)
		s.handsOver(s.a.Snapshot())
		s.evicts(s.c, lockKey)
		return s.client(s.c, 2)
	})
}

func scenarioHeirAhead(t *testing.T) string {
	return playPause(t, trust.Sentinel, func(s *shard) *redlock.Locker {
		s.c.StepClock(time.Second / 2)
		s.grants(s.a, 1)
		s.handsOver(s.a.Snapshot())
		return s.client(s.c, 2)
	})
}

// playPause begins with one vote, whose master a is sealed. The rival that play returns tries for as long as the clients
// of an old master stay with it.
func playPause(t *testing.T, kind trust.Kind, play func(*shard) *redlock.Locker) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		s := &shard{t: t, kind: kind, servers: mems, a: mems[0], b: mems[1], c: mems[2]}
		time.Sleep(time.Minute) // no server has just started
		first := s.client(s.a, 1)
		require.NoError(t, first.InitForce(t.Context()))
		s.tries(first)
		s.early = s.a.Snapshot()

		rival := play(s)
		require.NoError(t, s.held.Err(), "the lease has ended before its rival came")

		for began := time.Now(); s.held.Err() == nil && time.Since(began) < trust.ConfirmationTTL; time.Sleep(50 * time.Millisecond) {
			if _, err := rival.TryAcquire(t.Context(), "x"); err == nil && s.held.Err() == nil {
				violation = "two holders"
				return
			}
		}
	})
	return violation
}

// shard is the servers of one vote.
type shard struct {
	t       *testing.T
	kind    trust.Kind
	servers []*memnode.Node
	a, b, c *memnode.Node
	early   memnode.Snapshot // of a, before it has granted x
	held    *redlock.Lease

	sentinels *locktest.FakeGroup // as the newest client sees them
	members   *locktest.FakeCluster
	began     [4]time.Time // by epoch
}

// beginningOf returns when a client first saw the epoch, which is when the sentinels began to name its master.
func (s *shard) beginningOf(epoch int64) time.Time {
	if s.began[epoch].IsZero() {
		s.began[epoch] = time.Now()
	}
	return s.began[epoch]
}

// client makes a Locker with a view of its own, in which a server is the master under that epoch.
func (s *shard) client(master *memnode.Node, epoch int64, opts ...redlock.Option) *redlock.Locker {
	at, opts := slices.Index(s.servers, master), append(opts, locktest.NoLog)
	switch s.kind {
	case trust.Sentinel:
		s.sentinels = locktest.NewFakeGroup(s.servers).Names(at, epoch)
		if epoch > 1 {
			s.sentinels.Since(s.beginningOf(epoch))
		}
		return locktest.OverGroup(s.t, s.sentinels, opts...)
	case endpoint:
		return locktest.OverEndpoint(s.t, openEndpoint{master.Dialer(), s.servers}, opts...)
	case trust.Bucket:
		s.members = locktest.NewFakeCluster(len(s.servers), 1)
		s.members.Mems = s.servers
		s.members.Give(s.members.Those(0), at, epoch)
		return locktest.OverFake(s.t, s.members.Votes(1, at), opts...)
	case trust.Address:
	}
	return locktest.OverFake(s.t, []redlock.Node{redlock.NodeOver(master.Dialer())}, opts...)
}

// endpoint stands for an address that is given as an Endpoint.
const endpoint = trust.Bucket + 1

// openEndpoint is an address whose replicas can be reached.
type openEndpoint struct {
	backend.Dialer
	servers []*memnode.Node
}

func (openEndpoint) Node() string { return "cache:6379" }

func (e openEndpoint) ReplicaAt(addr string) backend.Dialer {
	for i, n := range e.servers {
		if locktest.FakeAddr(i) == addr {
			return n.Dialer()
		}
	}
	return nil
}

// tries lets a client meet its master, and seal it if need be.
func (s *shard) tries(l *redlock.Locker) {
	if lease, err := l.TryAcquire(s.t.Context(), "x"); err == nil {
		require.NoError(s.t, lease.Release(s.t.Context()))
	}
	synctest.Wait()
}

func (s *shard) holds(l *redlock.Locker, opts ...redlock.LockOption) {
	var err error
	s.held, err = l.Acquire(s.t.Context(), "x", append(opts, redlock.WithWait(2*time.Minute))...)
	require.NoError(s.t, err)
	synctest.Wait()
}

// grants lets a master give x away for one TTL, after its quarantine if it has one.
func (s *shard) grants(master *memnode.Node, epoch int64) {
	s.holds(s.client(master, epoch), redlock.WithoutRenewal())
}

// goesOn lets it give x to a client that stays with it, and renews.
func (s *shard) goesOn(master *memnode.Node, epoch int64) { s.holds(s.client(master, epoch)) }

func (s *shard) restartsWithoutLock(n *memnode.Node) {
	n.Kill()
	n.Delete(lockKey)
	n.Start()
}

func (s *shard) evicts(n *memnode.Node, key string) {
	n.SetMaxMemory(1<<20, "allkeys-lru")
	n.Put(key, "", 0)
	n.Evict(key)
}

// follows makes a server a replica of c.
func (s *shard) follows(n *memnode.Node) {
	n.Follow(s.c, locktest.FakeAddr(slices.Index(s.servers, n)))
}

// handsOver promotes c with that data, and lets a follow it.
func (s *shard) handsOver(data memnode.Snapshot) {
	s.c.TakeOver(data)
	s.follows(s.a)
}

// deposedBetween lets b grant x between a and c, and become a replica that has not synchronized yet.
func (s *shard) deposedBetween() (rival *redlock.Locker) {
	s.b.TakeOver(s.early)
	s.grants(s.b, 2)
	s.b.Demote()
	s.handsOver(s.early)
	return s.client(s.c, 3)
}
