package lock_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/token"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// A group that has a name keeps its locks when one of its nodes is replaced. Clients that
// gave it none so far take the one that it has for them.
func TestANamedGroupKeepsItsLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(7)
		first, second, replaced := []int{0, 1, 2}, []int{3, 4, 5}, []int{0, 1, 6}
		over := func(a []int, name string) *redlock.Sharded {
			return redlock.Shard(locktest.OverList(t, locktest.ListOf(mems, a), 0, redlock.WithGroupName(name)), locktest.OverList(t, locktest.ListOf(mems, second), 0))
		}
		unnamed := over(first, "")
		require.NoError(t, unnamed.Init(t.Context()))
		name := locktest.OverList(t, locktest.ListOf(mems, first), 0).GroupName()
		named := over(first, name)
		mems[2].Kill()
		now := over(replaced, name)
		for i := range 200 {
			lock := fmt.Sprint("order:", i)
			home := locktest.GroupFor(t, unnamed, lock)
			require.Equal(t, home, locktest.GroupFor(t, named, lock))
			require.Equal(t, home, locktest.GroupFor(t, now, lock))
			lease, err := unnamed.TryAcquire(t.Context(), lock)
			require.NoError(t, err)
			_, err = now.TryAcquire(t.Context(), lock)
			require.Error(t, err, lock)
			require.NoError(t, lease.Release(t.Context()))
		}
	})
}

func TestTwoGroupsOfOneName(t *testing.T) {
	mems := locktest.MemNodes(2)
	s := redlock.Shard(locktest.OverList(t, locktest.ListOf(mems, []int{0}), 0, redlock.WithGroupName("a")), locktest.OverList(t, locktest.ListOf(mems, []int{1}), 0, redlock.WithGroupName("a")))
	_, err := s.Group("x")
	require.ErrorIs(t, err, redlock.ErrConfig)
	require.ErrorContains(t, err, "give every group its own")
}

// groupsOver returns a group of one node for each of mems, named a, b, and so on.
func groupsOver(t *testing.T, mems []*memnode.Node, opts ...redlock.Option) (groups []*redlock.Locker) {
	t.Helper()
	for i := range mems {
		own := []redlock.Option{locktest.NoLog, redlock.WithGroupName(string(rune('a' + i)))}
		groups = append(groups, locktest.OverList(t, locktest.NodesAt(mems, i), 0, append(own, opts...)...))
	}
	return groups
}

func TestShardedLooksAtAllGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, mems := t.Context(), locktest.MemNodes(3)
		s := redlock.Shard(groupsOver(t, mems)...)
		require.NoError(t, s.Init(ctx))
		var leases []*redlock.Lease
		for i := range 9 {
			require.NoError(t, s.Do(ctx, fmt.Sprint("job", i), func(context.Context) error { return nil }, redlock.WithOncePer(time.Hour)))
			lease, err := s.Acquire(ctx, fmt.Sprint("x", i))
			require.NoError(t, err)
			leases = append(leases, lease)
		}
		held, err := s.Held(ctx, "x*")
		require.NoError(t, err)
		jobs, err := s.Jobs(ctx, "")
		require.NoError(t, err)
		require.Equal(t, []int{9, 9}, []int{len(held), len(jobs)})
		for i := range 9 {
			require.Equal(t, []string{fmt.Sprint("x", i), fmt.Sprint("job", i)}, []string{held[i].Name, jobs[i].Name})
		}
		h := s.Health(ctx)
		require.NoError(t, h.Err())
		require.Equal(t, []int{3, len(leases)}, []int{h.Voting(), h.Leases})
		for _, lease := range leases {
			require.NoError(t, lease.Release(ctx))
		}

		mems[1].Kill() // a minority of all nodes, and a whole group
		_, heldErr := s.Held(ctx, "")
		_, jobsErr := s.Jobs(ctx, "")
		for _, err := range []error{s.Health(ctx).Err(), heldErr, jobsErr} {
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			require.ErrorContains(t, err, `group 1 ("b")`)
			require.NotContains(t, err.Error(), "group 0")
		}
		require.ErrorIs(t, redlock.Shard().Health(ctx).Err(), redlock.ErrConfig)
		_, err = redlock.Shard(nil).Held(ctx, "")
		require.ErrorIs(t, err, redlock.ErrConfig)
	})
}

func TestShardedFindsAJobAndAHolderInTheirGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		s := redlock.Shard(groupsOver(t, locktest.MemNodes(3))...)
		require.NoError(t, s.Init(ctx))
		for i := range 9 { // enough names to reach every group
			name := fmt.Sprint("job", i)
			require.NoError(t, s.Do(ctx, name, func(context.Context) error { return nil }, redlock.WithOncePer(time.Hour)))
			run, err := s.LastRun(ctx, name)
			require.NoError(t, err)
			require.NotNil(t, run)
			job, err := s.Job(ctx, name)
			require.NoError(t, err)
			require.Len(t, job.Runs, 1)
			_, err = s.Reset(ctx, name)
			require.NoError(t, err)

			lease, err := s.TryAcquire(ctx, name, redlock.WithOncePer(time.Hour))
			require.NoError(t, err, "Reset has ended the period")
			require.NoError(t, s.AskFor(ctx, name))
			<-lease.Wanted()
			require.NoError(t, lease.Release(ctx))
		}
	})
}

// ticketsOf returns tickets of one group for names of all groups. With strip they name no group, as older versions'.
func ticketsOf(t *testing.T, group *redlock.Locker, strip bool) (tickets []string) {
	t.Helper()
	for i := range 8 {
		lease, err := group.Acquire(t.Context(), fmt.Sprint("item:", i), redlock.WithFencing())
		require.NoError(t, err)
		text, err := lease.Ticket(t.Context(), time.Hour)
		require.NoError(t, err)
		if strip {
			ticket, err := token.ReadTicket(text)
			require.NoError(t, err)
			ticket.Group = ""
			text = ticket.Text()
		}
		tickets = append(tickets, text)
	}
	return tickets
}

func TestShardedRedeemsInTheGroupThatGave(t *testing.T) {
	for _, older := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			mems := locktest.MemNodes(3)
			groups := groupsOver(t, mems)
			s := redlock.Shard(groups...)
			require.NoError(t, s.Init(t.Context()))
			tickets, keys := ticketsOf(t, groups[1], older), mems[2].Keys()
			mems[1].RefuseAll(errors.New("BUSY")) // a restart would end its tickets
			for _, ticket := range tickets {
				_, err := s.Redeem(t.Context(), ticket)
				require.ErrorIs(t, err, redlock.ErrNoQuorum, "the other groups cannot tell that it is over")
			}
			mems[1].RefuseAll(nil)
			mems[0].Kill()
			time.Sleep(time.Second)
			for _, ticket := range tickets {
				lease, err := s.Redeem(t.Context(), ticket)
				require.NoError(t, err)
				require.NoError(t, lease.Release(t.Context()))
				_, err = s.Redeem(t.Context(), ticket)
				require.ErrorIs(t, err, redlock.ErrTicket)
			}
			require.Subset(t, keys, mems[2].Keys(), "nothing is left in a group that was tried in vain")
		})
	}
}

func TestAnExpiredTicketIsOverWhateverOtherGroupsSay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		groups := append(groupsOver(t, mems[:2]), locktest.OverMem(t, mems[2:], redlock.WithKeyPrefix("other:")))
		s := redlock.Shard(groups...)
		require.NoError(t, s.Init(t.Context()))
		older := ticketsOf(t, groups[1], true)
		time.Sleep(2 * time.Hour)
		named := ticketsOf(t, groups[1], false)
		time.Sleep(2 * time.Hour)
		for _, tickets := range [][]string{older, named} {
			for _, ticket := range tickets {
				_, err := s.Redeem(t.Context(), ticket)
				require.ErrorIs(t, err, redlock.ErrTicket)
			}
			mems[0].Kill() // a ticket that names its group does not need the others
		}
	})
}

// warningsOf returns the warnings of Check about the records of moved locks.
func warningsOf(t *testing.T, s *redlock.Sharded) (text string) {
	t.Helper()
	for _, r := range s.Check(t.Context()) {
		for _, f := range r.Findings {
			if f.Severity == redlock.Warning && strings.Contains(f.What, "its group") {
				text += r.Node + ": " + f.What + "\n"
			}
		}
	}
	return text
}

func TestANewGroupSaysWhatItDoesNotGet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		ctx, mems := t.Context(), locktest.MemNodes(3)
		groups := groupsOver(t, mems, redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
		was, now := redlock.Shard(groups[0]), redlock.Shard(groups[:2]...)
		require.NoError(t, was.Init(ctx))
		for kind, moving := range map[string]int{"job": 1, "crash": 2, "ticket": 3, "fence": 4} {
			for i := 0; moving > 0; i++ {
				name := fmt.Sprint(kind, i)
				leaveRecord(t, was, kind, name)
				if home, _ := now.Group(name); home == groups[1] {
					moving--
				}
			}
		}
		time.Sleep(time.Minute)
		require.Empty(t, warningsOf(t, was))
		log.Reset()

		require.NoError(t, now.Init(ctx))
		require.Contains(t, log.String(), "from_group=0 jobs=1 crash_pauses=2 tickets=3 fencing_counters=4")
		require.Regexp(t, `^mem0: .*\(jobs: 1, crash pauses: 2, tickets: 3, fencing counters: 4\)\n$`, warningsOf(t, now))
		time.Sleep(time.Minute)
		log.Reset()
		require.NoError(t, now.Init(ctx))
		require.Empty(t, log.String(), "no group is new")

		mems[0].Refuse(backend.Keys, errors.New("BUSY"))
		require.Contains(t, warningsOf(t, now), "could not be counted")
		require.NoError(t, redlock.Shard(groups...).Init(ctx))
		require.Regexp(t, `leave their records behind" from_group=0 error=.*BUSY`, log.String())
		require.NotContains(t, log.String(), "from_group=1", "it has no records")
	})
}

// leaveRecord uses a lock so that a record of that kind outlives the lease.
func leaveRecord(t *testing.T, s *redlock.Sharded, kind, name string) {
	t.Helper()
	lease, err := s.Acquire(t.Context(), name, map[string][]redlock.LockOption{
		"job":   {redlock.WithOncePer(time.Hour)},
		"crash": {redlock.WithCrashPause(time.Hour), redlock.WithoutRenewal()},
		"fence": {redlock.WithFencing()},
	}[kind]...)
	require.NoError(t, err)
	switch kind {
	case "crash":
		<-lease.Context().Done()
	case "ticket":
		_, err = lease.Ticket(t.Context(), time.Hour)
	default:
		err = lease.Release(t.Context())
	}
	require.NoError(t, err)
}
