package lock_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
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
	"github.com/redlock-go/redlock/redlocktest"
)

// groups makes Lockers over k new groups of three nodes.
func groups(t *testing.T, k int) (all []*redlock.Locker, nodes []*redlocktest.Nodes) {
	for i := range k {
		ns := redlocktest.NewNamedNodes(fmt.Sprintf("group%d-", i), 3)
		nodes = append(nodes, ns)
		all = append(all, ns.NewLocker(t))
	}
	return all, nodes
}

// namesSampled is how many names homes assigns to groups.
const namesSampled = 10_000

// homes says which of the groups each of many names belongs to.
func homes(t *testing.T, s *redlock.Sharded, groups []*redlock.Locker) []int {
	t.Helper()
	out := make([]int, namesSampled)
	for i := range out {
		l, err := s.Group(fmt.Sprint("order:", i))
		require.NoError(t, err)
		out[i] = slices.Index(groups, l)
	}
	return out
}

func TestShard_SpreadsNamesEvenly(t *testing.T) {
	all, _ := groups(t, 4)
	count := make([]int, 4)
	for _, g := range homes(t, redlock.Shard(all...), all) {
		count[g]++
	}
	for _, n := range count {
		require.InDelta(t, namesSampled/len(all), n, 200, "%v", count)
	}
}

func TestShard_IgnoresTheOrderOfGroupsAndNodes(t *testing.T) {
	all, nodes := groups(t, 5)
	var other []*redlock.Locker
	for _, ns := range nodes {
		list := ns.Nodes()
		slices.Reverse(list)
		l := newLocker(t, list)
		other = append(other, l)
	}
	backwards := slices.Clone(other)
	slices.Reverse(backwards)
	require.Equal(t, homes(t, redlock.Shard(all...), all), homes(t, redlock.Shard(backwards...), other))
}

func TestShard_MovesOnlyTheNewGroupsShare(t *testing.T) {
	all, _ := groups(t, 5)
	before, after := homes(t, redlock.Shard(all[:4]...), all), homes(t, redlock.Shard(all...), all)
	moved := 0
	for i := range before {
		if before[i] != after[i] {
			require.Equal(t, 4, after[i], "a name moved between old groups")
			moved++
		}
	}
	require.InDelta(t, namesSampled/len(all), moved, 200)
}

func TestShard_IsolatesAFailedGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all, nodes := groups(t, 3)
		var twins []*redlock.Locker
		for _, ns := range nodes {
			twins = append(twins, ns.NewLocker(t))
		}
		s, twin := redlock.Shard(all...), redlock.Shard(twins[2], twins[0], twins[1])
		ctx := t.Context()
		require.NoError(t, s.InitForce(ctx))

		for i := range 3 {
			nodes[0].At(i).Kill()
		}

		// Only the names of the dead group fail. The twin, whose groups are in another order, finds the other locks.
		seen := make(map[bool]int)
		for i := range 30 {
			name := fmt.Sprint("job-", i)
			home, err := s.Group(name)
			require.NoError(t, err)
			lease, err := s.TryAcquire(ctx, name)
			if seen[home == all[0]]++; home == all[0] {
				require.ErrorIs(t, err, redlock.ErrNoQuorum)
				continue
			}
			require.NoError(t, err)
			require.ErrorIs(t, errOf(twin.TryAcquire(ctx, name)), redlock.ErrHeld)
			status, err := twin.Inspect(ctx, name)
			require.NoError(t, err)
			require.Equal(t, lease.Token(), status.Token)
			require.NoError(t, twin.Break(ctx, name, lease.Token()))
			require.NoError(t, twin.Do(ctx, name, nothing))
			require.ErrorIs(t, lease.Release(ctx), redlock.ErrLost)
		}

		require.Len(t, seen, 2, "names of both kinds")
		reports := s.Check(ctx)
		require.Len(t, reports, 9, "one for each node")
		require.False(t, reports[0].OK)
		require.True(t, reports[8].OK)

		require.NoError(t, s.Close())
		require.ErrorIs(t, errOf(s.Acquire(ctx, "job-1")), redlock.ErrClosed)
		require.NoError(t, twin.Close())
	})
}

func TestShard_LocksSeveralNamesOfOneGroupOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all, _ := groups(t, 3)
		s, ctx := redlock.Shard(all...), t.Context()
		require.NoError(t, s.InitForce(ctx))

		in := make(map[int][]string)
		for i, g := range homes(t, s, all)[:60] {
			in[g] = append(in[g], fmt.Sprint("order:", i))
		}

		// All names of one group can be locked together.
		for g, names := range in {
			lease, err := s.AcquireAll(ctx, names)
			require.NoError(t, err)
			require.Equal(t, names, lease.Names())
			for _, name := range names {
				require.ErrorIs(t, errOf(s.TryAcquire(ctx, name)), redlock.ErrHeld)
				status, err := all[g].Inspect(ctx, name)
				require.NoError(t, err)
				require.Equal(t, lease.Token(), status.Token)
			}
			require.NoError(t, lease.Release(ctx))

			require.NoError(t, s.DoAll(ctx, names, func(ctx context.Context) error {
				require.ErrorIs(t, errOf(all[g].TryAcquire(context.WithoutCancel(t.Context()), names[0])), redlock.ErrHeld)
				return ctx.Err()
			}))
		}

		// Names of two groups cannot, and the error says where each belongs.
		two := []string{in[0][0], in[1][0]}
		_, err := s.AcquireAll(ctx, two)
		require.ErrorIs(t, err, redlock.ErrConfig)
		for _, part := range []string{fmt.Sprintf("%q in group 0", two[0]), fmt.Sprintf("%q in group 1", two[1]), "one by one"} {
			require.ErrorContains(t, err, part)
		}
		err = s.DoAll(ctx, two, func(context.Context) error { t.Error("it ran"); return nil })
		require.ErrorIs(t, err, redlock.ErrConfig)
		require.ErrorContains(t, errOf(s.AcquireAll(ctx, nil)), "give at least one")
	})
}

func TestShard_RefusesBadGroups(t *testing.T) {
	all, nodes := groups(t, 2)
	same := redlock.WithGroupName("a")
	for name, c := range map[string]struct {
		s    *redlock.Sharded
		want string
	}{
		"no group":           {redlock.Shard(), "give at least one Locker"},
		"two of one name":    {redlock.Shard(nodes[0].NewLocker(t, same), nodes[1].NewLocker(t, same)), "give every group its own"},
		"nil":                {redlock.Shard(all[0], nil), "group 1"},
		"a group twice":      {redlock.Shard(all[0], all[1], all[0]), "is a server of group 0 too"},
		"a server in two":    {redlock.Shard(all[1], nodes[1].NewLocker(t)), "group1-0"},
		"of a nil one alone": {redlock.Shard(nil), "make it with New"},
	} {
		t.Run(name, func(t *testing.T) {
			ctx := t.Context()
			for _, err := range []error{
				errOf(c.s.Group("x")), errOf(c.s.Acquire(ctx, "x")), errOf(c.s.TryAcquire(ctx, "x")), c.s.Do(ctx, "x", nothing),
				errOf(c.s.AcquireShared(ctx, "x")), c.s.DoShared(ctx, "x", nothing),
				errOf(c.s.AcquireAll(ctx, []string{"x", "y"})), c.s.DoAll(ctx, []string{"x", "y"}, nothing),
				errOf(c.s.Inspect(ctx, "x")), c.s.Break(ctx, "x", "t"), c.s.Init(ctx), c.s.InitForce(ctx), c.s.Reseal(ctx),
			} {
				requireError(t, err, redlock.ErrConfig, c.want)
			}

			reports := c.s.Check(ctx)
			require.Len(t, reports, 1)
			require.False(t, reports[0].OK)
			require.NoError(t, c.s.Close())
		})
	}
}

// A group that has a name keeps its locks when one of its nodes is replaced. Clients that
// gave it none so far take the one that it has for them.
func TestWithGroupName_KeepsLocksWhenANodeIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(7)
		first, second, replaced := []int{0, 1, 2}, []int{3, 4, 5}, []int{0, 1, 6}
		over := func(a []int, name string) *redlock.Sharded {
			return redlock.Shard(locktest.OverList(t, locktest.ListOf(mems, a), 0, redlock.WithGroupName(name)), locktest.OverList(t, locktest.ListOf(mems, second), 0))
		}
		unnamed := over(first, "")
		require.NoError(t, unnamed.InitForce(t.Context()))
		name := locktest.OverList(t, locktest.ListOf(mems, first), 0).GroupName()
		named := over(first, name)

		mems[2].Kill()
		now := over(replaced, name)

		for i := range 200 {
			lock := fmt.Sprint("order:", i)
			home := locktest.GroupFor(t, unnamed, lock)
			require.Equal(t, home, locktest.GroupFor(t, named, lock))
			require.Equal(t, home, locktest.GroupFor(t, now, lock))
			lease := tryAcquire(t, unnamed, lock)
			require.ErrorIs(t, errOf(now.TryAcquire(t.Context(), lock)), redlock.ErrHeld, lock)
			require.NoError(t, lease.Release(t.Context()))
		}
	})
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

func TestShard_ListsAllGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, mems := t.Context(), locktest.MemNodes(3)
		s := redlock.Shard(groupsOver(t, mems)...)
		require.NoError(t, s.InitForce(ctx))
		var leases []*redlock.Lease
		for i := range 9 {
			require.NoError(t, s.Do(ctx, fmt.Sprint("job", i), nothing, redlock.WithOncePer(time.Hour)))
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
			requireError(t, err, redlock.ErrNoQuorum, `group 1 ("b")`)
			require.NotContains(t, err.Error(), "group 0")
		}
		require.ErrorIs(t, redlock.Shard().Health(ctx).Err(), redlock.ErrConfig)
		require.ErrorIs(t, errOf(redlock.Shard(nil).Held(ctx, "")), redlock.ErrConfig)
	})
}

func TestShard_FindsAJobAndAHolderInTheirGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		s := redlock.Shard(groupsOver(t, locktest.MemNodes(3))...)
		require.NoError(t, s.InitForce(ctx))
		for i := range 9 { // enough names to reach every group
			name := fmt.Sprint("job", i)
			require.NoError(t, s.Do(ctx, name, nothing, redlock.WithOncePer(time.Hour)))
			job, err := s.Job(ctx, name)
			require.NoError(t, err)
			require.Len(t, job.Runs, 1)
			require.NoError(t, errOf(s.Reset(ctx, name)))

			lease, err := s.TryAcquire(ctx, name, redlock.WithOncePer(time.Hour))
			require.NoError(t, err, "Reset has ended the period")
			require.NoError(t, s.AskFor(ctx, name))
			<-lease.Wanted()
			require.NoError(t, lease.Release(ctx))
		}
	})
}

// ticketsOf returns tickets of one group for names of all groups. With strip they name no group, as in data of 0.2.
func ticketsOf(t *testing.T, group *redlock.Locker, strip bool) (tickets []string) {
	t.Helper()
	for i := range 8 {
		lease := acquire(t, group, fmt.Sprint("item:", i), redlock.WithFencing())
		text := ticketOf(t, lease, time.Hour)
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

func TestShard_RedeemsInTheGroupThatIssued(t *testing.T) {
	for _, older := range []bool{false, true} {
		t.Run(fmt.Sprintf("older=%t", older), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems := locktest.MemNodes(3)
				groups := groupsOver(t, mems)
				s := redlock.Shard(groups...)
				require.NoError(t, s.InitForce(t.Context()))
				tickets, keys := ticketsOf(t, groups[1], older), mems[2].Keys()

				mems[1].RefuseAll(errors.New("BUSY")) // a restart would end its tickets
				for _, ticket := range tickets {
					require.ErrorIs(t, errOf(s.Redeem(t.Context(), ticket)), redlock.ErrNoQuorum,
						"the other groups cannot tell that it is over")
				}

				mems[1].RefuseAll(nil)
				mems[0].Kill()
				time.Sleep(time.Second)
				for _, ticket := range tickets {
					lease, err := s.Redeem(t.Context(), ticket)
					require.NoError(t, err)
					require.NoError(t, lease.Release(t.Context()))
					require.ErrorIs(t, errOf(s.Redeem(t.Context(), ticket)), redlock.ErrTicket)
				}
				require.Subset(t, keys, mems[2].Keys(), "nothing is left in a group that was tried in vain")
			})
		})
	}
}

func TestShard_RefusesAnExpiredTicket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.MemNodes(3)
		groups := append(groupsOver(t, mems[:2]), locktest.OverMem(t, mems[2:], redlock.WithKeyPrefix("other:")))
		s := redlock.Shard(groups...)
		require.NoError(t, s.InitForce(t.Context()))
		older := ticketsOf(t, groups[1], true)
		time.Sleep(2 * time.Hour)
		named := ticketsOf(t, groups[1], false)
		time.Sleep(2 * time.Hour)

		for _, tickets := range [][]string{older, named} {
			for _, ticket := range tickets {
				require.ErrorIs(t, errOf(s.Redeem(t.Context(), ticket)), redlock.ErrTicket)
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

func TestShard_WarnsOfRecordsThatStayBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		ctx, mems := t.Context(), locktest.MemNodes(3)
		groups := groupsOver(t, mems, logTo(&log))
		was, now := redlock.Shard(groups[0]), redlock.Shard(groups[:2]...)
		require.NoError(t, was.InitForce(ctx))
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

		require.NoError(t, now.InitForce(ctx))
		require.Contains(t, log.String(), "from_group=0 jobs=1 crash_pauses=2 tickets=3 fencing_counters=4")
		require.Regexp(t, `^mem0: .*\(jobs: 1, crash pauses: 2, tickets: 3, fencing counters: 4\)\n$`, warningsOf(t, now))
		time.Sleep(time.Minute)
		log.Reset()
		require.NoError(t, now.InitForce(ctx))
		require.Empty(t, log.String(), "no group is new")

		mems[0].Refuse(backend.Keys, errors.New("BUSY"))
		require.Contains(t, warningsOf(t, now), "could not be counted")
		require.NoError(t, redlock.Shard(groups...).InitForce(ctx))
		require.Regexp(t, `leave their records behind" from_group=0 error=.*BUSY`, log.String())
		require.NotContains(t, log.String(), "from_group=1", "it has no records")
	})
}
