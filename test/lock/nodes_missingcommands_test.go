package lock_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/waiters"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file has the library's side of servers that lack a command. internal/cli plays each command on the redlock command.

// patientLocker returns a Locker whose leases outlast a test on a busy machine.
func patientLocker(t *testing.T, a *locktest.ACLServers) *redlock.Locker {
	t.Helper()
	l, err := redlock.New(a.Nodes, locktest.NoLog, redlock.WithTTL(time.Minute), redlock.WithMaxTTL(time.Minute), redlock.WithNodeTimeout(5*time.Second))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, l.Close()) })
	return l
}

// lacking returns a sealed server whose user has lost some rights.
func lacking(t *testing.T, rules string) (*locktest.ACLServers, *redlock.Locker) {
	t.Helper()
	a := locktest.StartACL(t, 1)
	l := patientLocker(t, a)
	require.NoError(t, l.InitForce(t.Context()))
	a.Allow(t, a.Rules+" "+rules)
	return a, l
}

func TestMissingCommand_OnAMinorityStopsNoLock_OnRedis(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	a := locktest.StartACL(t, 3)
	require.NoError(t, patientLocker(t, a).InitForce(t.Context()))

	for rule := range strings.FieldsSeq(diag.CommandRules) {
		command := strings.TrimPrefix(rule, "+")
		t.Run(command, func(t *testing.T) {
			a.Allow(t, a.Rules)
			require.NoError(t, a.Admins[0].Do(t.Context(), "acl", "setuser", locktest.ACLUser, "-"+command).Err())
			l := patientLocker(t, a)

			lease, err := l.TryAcquire(t.Context(), command, redlock.WithOncePer(time.Hour))
			require.NoError(t, err)
			require.NoError(t, lease.Extend(t.Context(), time.Minute))
			require.NoError(t, lease.Release(t.Context()))
			require.NoError(t, patientLocker(t, a).Do(expiring(t, 30*time.Second), command, nothing))
		})
	}
}

func TestRelease_FreesTheLockWithoutDEL_OnRedis(t *testing.T) {
	for _, rules := range []string{"-del", "-del -pexpire"} {
		t.Run(rules, func(t *testing.T) {
			a, l := lacking(t, rules)
			const lastsAtMost = 3 * time.Millisecond // on Redis 6.0 without both commands

			for range 2 {
				lease, err := l.TryAcquire(t.Context(), "x", redlock.WithLabel("me"), redlock.WithCrashPause(time.Hour))
				require.NoError(t, err)
				require.NoError(t, lease.Release(t.Context()))
				time.Sleep(lastsAtMost)
			}

			lease, err := l.TryAcquire(t.Context(), "y")
			require.NoError(t, err)
			require.NoError(t, l.Break(t.Context(), "y", lease.Token()))
			time.Sleep(lastsAtMost)
			require.Zero(t, a.Admins[0].Exists(t.Context(), "lock:y").Val())
		})
	}
}

// fillMemory makes a server refuse the commands that take memory.
func fillMemory(t *testing.T, a *locktest.ACLServers) {
	t.Helper()
	require.NoError(t, a.Admins[0].ConfigSet(t.Context(), "maxmemory", "1").Err())
}

func TestRelease_FreesTheLockOnAFullServerWithoutDEL_OnRedis(t *testing.T) {
	a, l := lacking(t, "-del")
	lease, err := l.TryAcquire(t.Context(), "x")
	require.NoError(t, err)
	fillMemory(t, a)

	require.NoError(t, lease.Release(t.Context()))
	require.Zero(t, a.Admins[0].Exists(t.Context(), "lock:x").Val())
}

// The scripts try some writes that take no memory. After such a write, a full server would accept all others.
func TestFullServer_TakesNoReaderAndNoQueueEntry_OnRedis(t *testing.T) {
	a, l := lacking(t, "")
	fillMemory(t, a)

	_, err := l.AcquireShared(t.Context(), "x", redlock.WithWait(0))
	require.ErrorContains(t, err, "OOM")
	require.ErrorContains(t, enqueue(t, a), "OOM")
}

func TestRelease_KeepsOnlyTheMinHoldWithoutPEXPIRE_OnRedis(t *testing.T) {
	const minHold = 30 * time.Second
	a, l := lacking(t, "-pexpire")
	lease, err := l.TryAcquire(t.Context(), "x", redlock.WithMinHold(minHold))
	require.NoError(t, err)

	require.NoError(t, lease.Release(t.Context()))
	require.Equal(t, lease.Token(), a.Admins[0].Get(t.Context(), "lock:x").Val())
	require.LessOrEqual(t, a.Admins[0].PTTL(t.Context(), "lock:x").Val(), minHold)
}

func TestAcquire_LeavesNoKeyWithoutMGET_OnRedis(t *testing.T) {
	a, l := lacking(t, "-mget")

	requireError(t, errOf(l.TryAcquire(t.Context(), "x")), redlock.ErrDenied, "mget")
	require.Eventually(t, func() bool { return a.Admins[0].Exists(t.Context(), "lock:x").Val() == 0 }, 20*time.Second, time.Millisecond)
}

// A right may be taken away while a lease is held.
func TestExtend_NamesAMissingCommand_OnRedis(t *testing.T) {
	for _, command := range []string{"get", "pttl", "pexpire"} {
		a, l := lacking(t, "")
		lease, err := l.TryAcquire(t.Context(), "x")
		require.NoError(t, err)
		a.Allow(t, a.Rules+" -"+command)

		err = lease.Extend(t.Context(), time.Minute)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorIs(t, err, redlock.ErrDenied)
		require.NotContains(t, err.Error(), "WithQuorumWait", "waiting does not help")
		require.Regexp(t, "'"+command+"'|: "+strings.ToUpper(command), err)
	}
}

func TestRelease_NamesAMissingCommand_OnRedis(t *testing.T) {
	a, l := lacking(t, "")
	lease, err := l.TryAcquire(t.Context(), "x")
	require.NoError(t, err)
	a.Allow(t, a.Rules+" -del -pexpire -set")

	err = lease.Release(t.Context())
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	require.ErrorIs(t, err, redlock.ErrDenied)
	require.Regexp(t, "'del'|: DEL", err)
}

// enqueue asks the first server for an entry in the queue of the lock "x". It requires that a refusal has left no queue.
func enqueue(t *testing.T, a *locktest.ACLServers) (refusal error) {
	t.Helper()
	poll := waiters.QueueCall(backend.Register, "lock:x", "")
	poll.Who = "redlock:wake:nobody.1w"
	poll.Number = 1
	poll.Lease = time.Minute
	poll.Count = 1

	conn, err := locktest.DialerOf(a.Nodes[0]).Dial(t.Context(), 5*time.Second)
	require.NoError(t, err)
	defer conn.Close()

	reply := redistest.Do(t, conn, poll)[0]
	require.Equal(t, reply.Err == nil, a.Admins[0].Exists(t.Context(), poll.QueueKey).Val() == 1, reply.Err)
	return reply.Err
}

// A release would reserve the lock for an entry whose waiter cannot use it.
func TestQueue_TakesNoEntryWithoutItsCommands_OnRedis(t *testing.T) {
	a := locktest.StartACL(t, 1)
	for _, command := range []string{"exists", "zscore", "zrem", "pexpire"} {
		a.Allow(t, a.Rules+" -"+command)
		require.Regexp(t, "(?i)"+command, enqueue(t, a))
	}
}
