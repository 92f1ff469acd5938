package redlock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"sync"

	"github.com/redlock-go/redlock/internal/core/token"
)

// Sharded spreads locks over several independent groups of nodes; each lock belongs to one group. More groups
// give more throughput, and a group that loses its quorum affects only its own locks. Sharded has the methods of
// a [Locker], and is safe for concurrent use. To change the nodes of a group, call Reconfigure, UndoReconfigure
// or Retire on that group's Locker.
//
// A lock's group is found by rendezvous hashing over the group names ([WithGroupName]). So clients with the same
// groups agree, in whatever order they list them, and a new group takes over its share of the locks (one in n)
// and moves no others. A group without a name is identified by the addresses of its nodes: clients whose lists
// differ, even in the spelling of an address, then do not exclude each other on the locks that moved. So name the
// groups before you replace or move a node. To add, remove or rename a group, stop all clients, or let the leases
// of the old list end before the first client with the new list starts.
type Sharded struct {
	groups []*Locker
	seeds  []uint64 // the groups' parts of the weights
	err    error    // of the arguments, for every verb
}

// Shard spreads locks over groups of nodes, each a Locker made by [New]; one group is enough. Shard does no I/O.
// If a group is nil or has no nodes, or a server is in two groups, the methods of the result report a
// *[ConfigError]. [Sharded.Close] closes the groups.
func Shard(groups ...*Locker) *Sharded {
	s := &Sharded{groups: groups}
	if len(groups) == 0 {
		s.err = &ConfigError{"groups", "none", "give at least one Locker"}
	}
	in := make(map[string]int) // the group of an address
	for i, l := range groups {
		if l == nil {
			s.err = errors.Join(s.err, &ConfigError{fmt.Sprintf("group %d", i), "nil", "make it with New"})
			s.seeds = append(s.seeds, 0)
			continue
		}
		for _, where := range l.nodes.Where {
			if j, ok := in[where]; ok {
				s.err = errors.Join(s.err, &ConfigError{fmt.Sprintf("group %d", i), where,
					fmt.Sprintf("is a server of group %d too; groups are independent: list every server in one of them", j)})
			}
			in[where] = i
		}
		seed := fnv64(l.GroupName())
		if j := slices.Index(s.seeds, seed); j >= 0 && l.settings.group != "" {
			s.err = errors.Join(s.err, &ConfigError{fmt.Sprintf("group %d", i), l.settings.group,
				fmt.Sprintf("is the name of group %d too; give every group its own", j)})
		}
		s.seeds = append(s.seeds, seed)
	}
	return s
}

// GroupName returns the name by which [Shard] identifies this Locker's group: the name from [WithGroupName], or
// else the addresses of its nodes, sorted, one per line.
func (l *Locker) GroupName() string {
	return cmp.Or(l.settings.group, groupNameOf(l.nodes.Where))
}

// groupNameOf is the same for the same servers in any order.
func groupNameOf(where []string) string {
	return strings.Join(slices.Sorted(slices.Values(where)), "\n")
}

func fnv64(s string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(s)) // never fails
	return h.Sum64()
}

// shardWeight is a group's claim to a name. Clients of all versions must agree on
// it, so it never changes; a test has values.
func shardWeight(seed uint64, name string) uint64 {
	x := seed ^ fnv64(name)
	x ^= x >> 33 // the finalizer of MurmurHash3
	x *= 0xff51afd7ed558ccd
	x ^= x >> 33
	x *= 0xc4ceb9fe1a85ec53
	return x ^ x>>33
}

// Group returns the Locker of the group that name belongs to, for the methods that Sharded lacks. The error is
// the *[ConfigError] for bad arguments of [Shard].
func (s *Sharded) Group(name string) (*Locker, error) {
	if s.err != nil {
		return nil, s.err
	}
	return s.groups[s.home(name)], nil
}

// home is the number of a name's group.
func (s *Sharded) home(name string) (best int) {
	for i := range s.groups {
		if shardWeight(s.seeds[i], name) > shardWeight(s.seeds[best], name) {
			best = i
		}
	}
	return best
}

// Acquire waits for the lock on name in its group, as [Locker.Acquire] does.
func (s *Sharded) Acquire(ctx context.Context, name string, opts ...LockOption) (*Lease, error) {
	l, err := s.Group(name)
	if err != nil {
		return nil, err
	}
	return l.Acquire(ctx, name, opts...)
}

// AcquireAll acquires several locks of one group as one lease, as [Locker.AcquireAll] does. A lease cannot span
// groups, since it has one validity: names of different groups are a *[ConfigError], before any I/O, that says
// which name is in which group. For locks that are acquired together, choose the group by something that they
// share:
//
//	group, err := s.Group("account:7")
//	lease, err := group.AcquireAll(ctx, names)
//
// Every caller must then use that group's Locker for these locks, also to acquire a single one, and to inspect or
// break them.
func (s *Sharded) AcquireAll(ctx context.Context, names []string, opts ...LockOption) (*Lease, error) {
	l, err := s.groupOf(names)
	if err != nil {
		return nil, err
	}
	return l.AcquireAll(ctx, names, opts...)
}

// DoAll runs fn while it holds the locks on all names, as [Locker.DoAll] does. It acquires them as
// [Sharded.AcquireAll] does.
func (s *Sharded) DoAll(ctx context.Context, names []string, fn func(ctx context.Context) error, opts ...LockOption) error {
	l, err := s.groupOf(names)
	if err != nil {
		return err
	}
	return l.DoAll(ctx, names, fn, opts...)
}

// groupOf is the one group that has all names. Of no name it is any: its AcquireAll
// says what is wrong with that.
func (s *Sharded) groupOf(names []string) (*Locker, error) {
	if s.err != nil || len(names) == 0 {
		return s.Group("")
	}
	home := s.home(names[0])
	for _, name := range names[1:] {
		if other := s.home(name); other != home {
			return nil, &ConfigError{"names", fmt.Sprintf("%q in group %d and %q in group %d", names[0], home, name, other),
				"lie in different groups, and a lease lies in one: lock them in the group of something they share (Group), always, or one by one"}
		}
	}
	return s.groups[home], nil
}

// AcquireShared acquires the read lock on name in its group, as [Locker.AcquireShared] does.
func (s *Sharded) AcquireShared(ctx context.Context, name string, opts ...LockOption) (*Lease, error) {
	l, err := s.Group(name)
	if err != nil {
		return nil, err
	}
	return l.AcquireShared(ctx, name, opts...)
}

// DoShared runs fn while it holds the read lock on name in its group, as [Locker.DoShared] does.
func (s *Sharded) DoShared(ctx context.Context, name string, fn func(ctx context.Context) error, opts ...LockOption) error {
	l, err := s.Group(name)
	if err != nil {
		return err
	}
	return l.DoShared(ctx, name, fn, opts...)
}

// TryAcquire acquires the lock on name in its group if it is free, as [Locker.TryAcquire] does.
func (s *Sharded) TryAcquire(ctx context.Context, name string, opts ...LockOption) (*Lease, error) {
	l, err := s.Group(name)
	if err != nil {
		return nil, err
	}
	return l.TryAcquire(ctx, name, opts...)
}

// Do runs fn while it holds the lock on name in its group, as [Locker.Do] does.
func (s *Sharded) Do(ctx context.Context, name string, fn func(ctx context.Context) error, opts ...LockOption) error {
	l, err := s.Group(name)
	if err != nil {
		return err
	}
	return l.Do(ctx, name, fn, opts...)
}

// Inspect returns the status of the lock on name, as [Locker.Inspect] does. It asks only the nodes of the lock's
// group.
func (s *Sharded) Inspect(ctx context.Context, name string) (Status, error) {
	l, err := s.Group(name)
	if err != nil {
		return Status{Name: name}, err
	}
	return l.Inspect(ctx, name)
}

// LastRun returns the run that has used up the period, from the group of name, as [Locker.LastRun] does.
func (s *Sharded) LastRun(ctx context.Context, name string) (*Run, error) {
	l, err := s.Group(name)
	if err != nil {
		return nil, err
	}
	return l.LastRun(ctx, name)
}

// Job returns the last runs of the job on name in its group, as [Locker.Job] does.
func (s *Sharded) Job(ctx context.Context, name string) (JobStatus, error) {
	l, err := s.Group(name)
	if err != nil {
		return JobStatus{}, err
	}
	return l.Job(ctx, name)
}

// Reset ends the period and the crash pause of the lock on name in its group, as [Locker.Reset] does.
func (s *Sharded) Reset(ctx context.Context, name string, opts ...LockOption) (ResetResult, error) {
	l, err := s.Group(name)
	if err != nil {
		return ResetResult{}, err
	}
	return l.Reset(ctx, name, opts...)
}

// Break forcibly releases the lock on name in its group, as [Locker.Break] does.
func (s *Sharded) Break(ctx context.Context, name, token string) error {
	l, err := s.Group(name)
	if err != nil {
		return err
	}
	return l.Break(ctx, name, token)
}

// Init prepares the new nodes of all groups at once, as [Locker.Init] does. It joins the errors of the groups
// that failed; the other groups are still initialised, and Init may be repeated.
func (s *Sharded) Init(ctx context.Context) error {
	return s.all(func(l *Locker) error { return l.Init(ctx) })
}

// InitForce prepares all groups as Init does, even if they have keys under the prefix ([Locker.InitForce]).
func (s *Sharded) InitForce(ctx context.Context) error {
	return s.all(func(l *Locker) error { return l.InitForce(ctx) })
}

// Reseal changes the number of nodes or the max TTL of all groups at once, as [Locker.Reseal] does. It
// treats groups that fail as Init does.
func (s *Sharded) Reseal(ctx context.Context) error {
	return s.all(func(l *Locker) error { return l.Reseal(ctx) })
}

// all calls f for every group at once.
func (s *Sharded) all(f func(*Locker) error) error {
	if s.err != nil {
		return s.err
	}
	errs := make([]error, len(s.groups))
	var wg sync.WaitGroup
	for i, l := range s.groups {
		wg.Go(func() { errs[i] = f(l) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// Check tests the nodes of all groups at once, as [Locker.Check] does. The reports are in the order of the
// arguments of [Shard]. If those arguments were bad, Check returns one report without a node, with that finding.
func (s *Sharded) Check(ctx context.Context) []NodeReport {
	if s.err != nil {
		r := NodeReport{}
		r.add(Problem, s.err.Error(), "mend the arguments of Shard")
		return []NodeReport{r}
	}
	each := make([][]NodeReport, len(s.groups))
	var wg sync.WaitGroup
	for i, l := range s.groups {
		wg.Go(func() { each[i] = l.Check(ctx) })
	}
	wg.Wait()
	return slices.Concat(each...)
}

// Close closes all groups at once ([Locker.Close]), even if Shard had bad arguments.
func (s *Sharded) Close() error {
	var wg sync.WaitGroup
	errs := make([]error, len(s.groups))
	for i, l := range s.groups {
		if l != nil {
			wg.Go(func() { errs[i] = l.Close() })
		}
	}
	wg.Wait()
	return errors.Join(errs...)
}

// Redeem turns a ticket into a lease in the group of the ticket's lock, as [Locker.Redeem] does.
func (s *Sharded) Redeem(ctx context.Context, ticket string, opts ...LockOption) (*Lease, error) {
	t, err := token.ReadTicket(ticket)
	if err != nil {
		return nil, err
	}
	l, err := s.Group(t.Name)
	if err != nil {
		return nil, err
	}
	return l.Redeem(ctx, ticket, opts...)
}

// AskFor asks the holder of the lock on name in its group to release it, as [Locker.AskFor] does.
func (s *Sharded) AskFor(ctx context.Context, name string) error {
	l, err := s.Group(name)
	if err != nil {
		return err
	}
	return l.AskFor(ctx, name)
}
