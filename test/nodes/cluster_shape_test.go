package nodes_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// Clusters that grow, shrink and are resharded, so that several votes of a name lie on one master (hazard H19).

// everyPlacement returns a name for each way in which its votes can be placed.
func everyPlacement() []string {
	names := make([]string, cluster.Buckets)
	for n := 0; slices.Contains(names, ""); n++ {
		name := fmt.Sprint("job", n)
		names[cluster.Share(locktest.DefaultPrefix+name)] = name
	}
	return names
}

// fourthMasters are the buckets that redis-cli --cluster rebalance gives a fourth master: the lowest of each other one.
var fourthMasters = []int{0, 1, 2, 3, 4, 5, 22, 23, 24, 25, 26, 43, 44, 45, 46, 47}

// locksEveryName waits for each name at most so long.
func locksEveryName(t *testing.T, l *redlock.Locker, wait time.Duration) {
	t.Helper()
	for _, name := range everyPlacement() {
		require.NoError(t, l.Do(t.Context(), name, func(context.Context) error { return nil }, redlock.WithWait(wait)), name)
	}
}

// redundancy returns what Check says of names that have less of it.
func redundancy(t *testing.T, l *redlock.Locker) (warning string) {
	t.Helper()
	for _, r := range l.Check(t.Context()) {
		for line := range strings.Lines(found(r, redlock.Warning)) {
			if strings.Contains(line, "redundancy") {
				warning += line
			}
		}
	}
	return warning
}

// advisedMoves reads the moves out of such a warning.
func advisedMoves(t *testing.T, warning string) (moves []cluster.Move) {
	t.Helper()
	for _, m := range regexp.MustCompile(`([\d ]+) from ([\d.]+:\d+) to ([\d.]+:\d+)`).FindAllStringSubmatch(warning, -1) {
		move := cluster.Move{From: m[2], To: m[3]}
		for word := range strings.FieldsSeq(m[1]) {
			slot, err := strconv.Atoi(word)
			require.NoError(t, err)
			move.Slots = append(move.Slots, slot)
		}
		moves = append(moves, move)
	}
	return moves
}

func TestAClusterOfAnyShapeLocksEveryName(t *testing.T) {
	for name, c := range map[string]struct {
		reshape func(f *locktest.FakeCluster)
		warning string
	}{
		"a fourth master": {
			func(f *locktest.FakeCluster) { f.Migrate(fourthMasters, 3) },
			`^25 % of the lock names .* For 25 % of the names .* -> move the slots 0 256 512 768 1024 1280 from 10.0.0.4:6379 to 10.0.0.1:6379, then 5632 `,
		},
		"one bucket moved": {
			func(f *locktest.FakeCluster) { f.Migrate([]int{63}, 0) },
			`^5 % of the lock names .* -> move the slots 16128 from 10.0.0.1:6379 to 10.0.0.3:6379\. `,
		},
		"two masters left": {
			func(f *locktest.FakeCluster) { f.Migrate(f.Those(2), 1); f.Mems[2].Kill() },
			`^100 % of the lock names .* give slots to 3 masters or more \(now: 2\)`,
		},
		"one master left": {
			func(f *locktest.FakeCluster) { f.Migrate(slices.Concat(f.Those(1), f.Those(2)), 0) },
			`^100 % of the lock names .* \(now: 1\)`,
		},
		"a master replaced": {func(f *locktest.FakeCluster) { f.Migrate(f.Those(2), 3); f.Mems[2].Kill() }, `^$`},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := locktest.NewFakeCluster(4, 3)
				running := locktest.OverFake(t, f.Votes(3), locktest.NoLog)
				require.NoError(t, running.InitForce(t.Context()))
				require.Empty(t, redundancy(t, running))
				name := everyPlacement()[0]
				held, err := running.Acquire(t.Context(), name)
				require.NoError(t, err)

				c.reshape(f)
				running.Health(t.Context()) // a service that locks only when it is ready
				time.Sleep(locktest.ClusterQuarantine + 5*time.Second)
				require.NoError(t, held.Err(), "a lease moves with its keys")
				fresh := locktest.OverFake(t, f.Votes(3))
				_, err = fresh.TryAcquire(t.Context(), name)
				require.ErrorIs(t, err, redlock.ErrHeld)
				require.NoError(t, held.Release(t.Context()))
				for _, l := range []*redlock.Locker{running, fresh} {
					require.Equal(t, 3, l.Health(t.Context()).Voting())
					locksEveryName(t, l, 0)
					require.Regexp(t, c.warning, redundancy(t, l))
				}
			})
		})
	}
}

func TestCheck_CountsTheLocksWithLessRedundancy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(5, 5)
		f.Migrate(f.Those(4), 3)
		l := locktest.OverFake(t, f.Votes(5))
		require.NoError(t, l.InitForce(t.Context()))
		require.Regexp(t, `^100 % of the lock names have less redundancy than 5 votes .* of the Cluster -> `, redundancy(t, l), "two votes of five stop nothing")

		f = locktest.NewFakeCluster(1, 1)
		for votes := 1; votes <= 2; votes++ {
			require.Empty(t, redundancy(t, locktest.OverFake(t, f.Votes(votes))), "%d votes survive no failure anyway", votes)
		}
	})
}

func TestCheckWarnsOfAMasterThatConfirmsItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(2, 1)
		warnings := func() string { return found(locktest.OverFake(t, f.Votes(1)).Check(t.Context())[0], redlock.Warning) }
		require.NotContains(t, warnings(), "one master")
		f.Mems[1].Follow(f.Mems[0], locktest.FakeAddr(1))
		require.Regexp(t, "has one master.*min-replicas-to-write", warnings())
		f.Mems[0].MinReplicas(true)
		require.NotContains(t, warnings(), "one master")
	})
}

// One master has all three votes, and loses them at once. That must be no worse than with one vote.
func TestVotesOnOneMasterAreForgottenTogether(t *testing.T) {
	for name, forget := range map[string]func(f *locktest.FakeCluster) (then func()){
		"it restarts empty":                 func(f *locktest.FakeCluster) func() { return f.Mems[0].Forget },
		"its slots move without their keys": func(f *locktest.FakeCluster) func() { return func() { f.Give(f.Those(0), 1, 9) } },
		"a replica that lags is promoted": func(f *locktest.FakeCluster) func() {
			f.Mems[1].Restore(f.Mems[0].Snapshot())
			return func() { f.Mems[0].Kill(); f.Mems[1].Promote(); f.Give(f.Those(0), 1, 9) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := locktest.NewFakeCluster(2, 1)
				a, b := locktest.OverFake(t, f.Votes(3, 0, 1), locktest.NoLog), locktest.OverFake(t, f.Votes(3, 0, 1), locktest.NoLog)
				require.NoError(t, a.InitForce(t.Context()))

				then := forget(f)
				first, err := a.Acquire(t.Context(), "x", redlock.WithFencing(), redlock.WithoutRenewal())
				require.NoError(t, err)

				then()
				second, err := b.Acquire(t.Context(), "x", redlock.WithFencing(), redlock.WithWait(2*locktest.ClusterQuarantine))
				require.NoError(t, err)
				require.ErrorIs(t, first.Err(), redlock.ErrLost)
				require.Greater(t, second.Fence(), first.Fence())
				require.NoError(t, second.Release(t.Context()))
			})
		})
	}
}

func TestTicketsAndWaitersWithVotesOnOneMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(1, 1)
		a, b := locktest.OverFake(t, f.Votes(3)), locktest.OverFake(t, f.Votes(3))
		require.NoError(t, a.InitForce(t.Context()))
		lease, err := a.Acquire(t.Context(), "x")
		require.NoError(t, err)
		ticket, err := lease.Ticket(t.Context(), time.Minute)
		require.NoError(t, err)
		lease, err = b.Redeem(t.Context(), ticket)
		require.NoError(t, err)
		_, err = a.Redeem(t.Context(), ticket)
		require.ErrorIs(t, err, redlock.ErrTicket, "a ticket gives one lease")

		for _, opts := range [][]redlock.LockOption{nil, {redlock.WithFair()}} {
			held, start := lease, time.Now()
			time.AfterFunc(2500*time.Millisecond, func() { _ = held.Release(t.Context()) })
			lease, err = a.Acquire(t.Context(), "x", opts...)
			require.NoError(t, err)
			require.InDelta(t, 2500*time.Millisecond, time.Since(start), float64(20*time.Millisecond), "woken, and no poll")
			a, b = b, a
		}
		require.NoError(t, lease.Release(t.Context()))
	})
}

// Slots move and masters restart at random, also within each other's quarantines.
func TestReshardingGivesNoTwoHolders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFakeCluster(3, 3)
		require.NoError(t, locktest.OverFake(t, f.Votes(3)).InitForce(t.Context()))

		// Two clients contend. Each lease must follow the end of the one before, with a higher fencing token.
		ctx, stop := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		var mu sync.Mutex
		var last *redlock.Lease
		for range 2 {
			l := locktest.OverFake(t, f.Votes(3, 0, 1, 2), locktest.NoLog)
			wg.Go(func() {
				for ctx.Err() == nil {
					if lease, err := l.TryAcquire(ctx, "x", redlock.WithFencing()); err == nil {
						mu.Lock()
						if last != nil && (last.Err() == nil || last.Fence() >= lease.Fence()) {
							t.Errorf("fencing token %d after %d, whose lease ended with %v", lease.Fence(), last.Fence(), last.Err())
						}
						last = lease
						mu.Unlock()
						time.Sleep(rand.N(20 * time.Second))
						_ = lease.Release(t.Context()) // it may be lost
					}
					time.Sleep(rand.N(time.Second))
				}
			})
		}

		// Meanwhile a master restarts empty, or the bucket of one of the lock's votes moves.
		for range 20 {
			if time.Sleep(rand.N(locktest.ClusterQuarantine * 2)); rand.N(4) == 0 {
				f.Mems[rand.N(3)].Forget()
			} else {
				f.Migrate([]int{cluster.BucketFor("lock:x", rand.N(3), 3)}, rand.N(3))
			}
		}

		stop()
		wg.Wait()
		require.NotNil(t, last)
	})
}

// operator changes a real Cluster. It moves only the slots of the buckets one by one: for all the others, which are empty,
// redis-cli --cluster rebalance would take most of a minute.
type operator struct {
	t *testing.T
	c *redisproc.Cluster
}

// cli runs redis-cli, and returns what it printed.
func (o operator) cli(args ...string) string {
	o.t.Helper()
	out, err := exec.CommandContext(o.t.Context(), "redis-cli", args...).CombinedOutput()
	require.NoError(o.t, err, "%v: %s", args, out)
	return strings.TrimSpace(string(out))
}

// tell sends a CLUSTER command to the server at an address.
func (o operator) tell(addr string, args ...string) string {
	o.t.Helper()
	return o.cli(append([]string{"-e", "-u", "redis://" + addr, "cluster"}, args...)...)
}

// move moves slots in the way that Check advises.
func (o operator) move(m cluster.Move) {
	o.t.Helper()
	require.NoError(o.t, o.c.Settled(o.t.Context()))
	source, target := o.tell(m.From, "myid"), o.tell(m.To, "myid")
	for _, slot := range m.Slots {
		o.tell(m.To, "setslot", strconv.Itoa(slot), "importing", source)
		o.tell(m.From, "setslot", strconv.Itoa(slot), "migrating", target)
	}
	o.cli("--cluster", "fix", m.To)
}

// give moves those of some buckets that one master has to another.
func (o operator) give(buckets []int, from, to *redisproc.Server) {
	o.t.Helper()
	for _, k := range buckets {
		if slot := cluster.BucketSlot(k); o.c.Owner(o.t.Context(), slot) == from {
			require.NoError(o.t, o.c.Migrate(o.t.Context(), slot, from, to, nil))
		}
	}
}

// drain gives all slots of one master to another.
func (o operator) drain(from, to *redisproc.Server) {
	o.t.Helper()
	ctx, target := o.t.Context(), o.tell(to.Addr(), "myid")
	o.give(rand.Perm(cluster.Buckets), from, to)
	ranges, err := redistest.Admin(o.t, from).ClusterSlots(ctx).Result() // CLUSTER SHARDS came with 7.0
	require.NoError(o.t, err)
	ranges = slices.DeleteFunc(ranges, func(r redis.ClusterSlot) bool { return r.Nodes[0].Addr != from.Addr() })
	for _, s := range []*redisproc.Server{from, to} { // the others hear of it
		pipe := redistest.Admin(o.t, s).Pipeline()
		for _, r := range ranges {
			for slot := r.Start; slot <= r.End; slot++ {
				pipe.Do(ctx, "cluster", "setslot", slot, "node", target)
			}
		}
		_, err := pipe.Exec(ctx)
		require.NoError(o.t, err)
	}
}

// staysMaster keeps a master that has given its last slot away from becoming a replica, which refuses SETSLOT.
var staysMaster = []string{"--cluster-allow-replica-migration", "no"}

// addMaster joins a master without slots.
func (o operator) addMaster() {
	o.t.Helper()
	s := locktest.StartCluster(o.t, 1, 0, staysMaster...).Masters[0]
	require.NoError(o.t, redistest.Admin(o.t, s).ClusterResetHard(o.t.Context()).Err())
	own := regexp.MustCompile(`:(\d+)@(\d+)`).FindStringSubmatch(o.tell(s.Addr(), "nodes"))
	for _, m := range o.c.Masters {
		o.tell(m.Addr(), "meet", "127.0.0.1", own[1], own[2])
	}
	id := o.tell(s.Addr(), "myid")
	for _, m := range o.c.Masters {
		admin := redistest.Admin(o.t, m)
		require.Eventually(o.t, func() bool {
			return strings.Contains(admin.ClusterNodes(context.Background()).Val(), id)
		}, redisproc.Patience, 20*time.Millisecond)
	}
	o.c.Masters = append(o.c.Masters, s)
	require.NoError(o.t, o.c.Settled(o.t.Context()))
}

// TestClusterGrowsAndShrinks adds a fourth master, follows the advice of Check, and then leaves two.
func TestClusterGrowsAndShrinks(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	testmain.NeedProgram(t, "redis-cli")
	c := locktest.StartCluster(t, 3, 0, staysMaster...)
	o := operator{t, c}
	connect := func() *redlock.Locker {
		return locktest.ShortenLag(locktest.OverCluster(t, c, 3, redlock.WithMaxTTL(2*time.Second), redlock.WithTTL(2*time.Second), redlock.WithNodeTimeout(time.Second), locktest.NoLog))
	}
	running := connect()
	require.NoError(t, running.InitForce(t.Context()))
	works := func(warning string) string {
		t.Helper()
		require.NoError(t, c.Settled(t.Context()))
		fresh := connect()
		for _, l := range []*redlock.Locker{running, fresh} {
			locksEveryName(t, l, redisproc.Patience)
			require.Eventually(t, func() bool { return l.Health(context.Background()).Voting() == 3 }, redisproc.Patience, 50*time.Millisecond)
		}
		got := redundancy(t, fresh)
		require.Regexp(t, warning, got)
		return got
	}

	o.addMaster()
	for _, from := range c.Masters[:3] {
		o.give(fourthMasters, from, c.Masters[3])
	}
	for _, m := range advisedMoves(t, works(`^25 % of the lock names`)) {
		o.move(m)
	}
	works(`^$`)

	o.drain(c.Masters[3], c.Masters[1])
	o.drain(c.Masters[2], c.Masters[1])
	works(`^100 % of the lock names .*now: 2`)
}
