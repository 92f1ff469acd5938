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

// Sharded locks names over several independent groups of nodes: each name lives
// in one of them. More groups carry more names a second, and one that lost its
// majority takes only its own names along. It has the verbs of a [Locker] and is
// safe for concurrent use. What changes the list of one group's nodes (Reconfigure,
// UndoReconfigure, Retire) is a verb of that group's Locker.
//
// A name's group is found by rendezvous hashing over the groups' own names
// ([WithGroupName]), so clients with the same groups agree, in whatever order they list
// them, and a group that is added takes over its share (one in n names) and moves no
// other. A group without a name is known by the addresses of its nodes: then clients
// whose lists differ, if only in how an address is spelt, do not exclude each other on
// the names that moved. So name the groups before a node is replaced or moved. Groups
// are added and taken away, and named otherwise, with all clients stopped, or once the
// leases of the old list have ended before the first client with the new one starts.
type Sharded struct {
	groups []*Locker
	seeds  []uint64 // the groups' parts of the weights
	err    error    // of the arguments, for every verb
}

// Shard spreads names over groups of nodes, each made by [New]; one is enough. It does no I/O. A group
// without nodes or one that is nil, and a server that stands in two groups, are a *[ConfigError] of
// every verb. Close closes the groups.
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

// GroupName returns the name by which [Shard] knows the group of this Locker: the name that
// [WithGroupName] gave it, or else the addresses of its nodes, sorted, one a line.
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

// Group returns the Locker of the group that a name belongs to, for what Sharded has no verb for. The
// error is the *[ConfigError] of Shard's arguments.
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

// AcquireAll locks several names of one group as one lease, as [Locker.AcquireAll] does. Names of
// different groups are a *[ConfigError] that says which lies where, before any I/O: one lease has one
// validity, and a group of its own. Names that are locked together are best locked in the group of
// something that they share, as
//
//	group, err := s.Group("account:7")
//	lease, err := group.AcquireAll(ctx, names)
//
// by all who lock them, also one by one; such a group's own Locker inspects and
// breaks them.
func (s *Sharded) AcquireAll(ctx context.Context, names []string, opts ...LockOption) (*Lease, error) {
	l, err := s.groupOf(names)
	if err != nil {
		return nil, err
	}
	return l.AcquireAll(ctx, names, opts...)
}

// DoAll runs fn while it holds all the names, as [Locker.DoAll] does. It locks them with [Sharded.AcquireAll].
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

// AcquireShared locks name for reading in its group, as [Locker.AcquireShared] does.
func (s *Sharded) AcquireShared(ctx context.Context, name string, opts ...LockOption) (*Lease, error) {
	l, err := s.Group(name)
	if err != nil {
		return nil, err
	}
	return l.AcquireShared(ctx, name, opts...)
}

// DoShared runs fn while it holds name for reading in its group, as [Locker.DoShared] does.
func (s *Sharded) DoShared(ctx context.Context, name string, fn func(ctx context.Context) error, opts ...LockOption) error {
	l, err := s.Group(name)
	if err != nil {
		return err
	}
	return l.DoShared(ctx, name, fn, opts...)
}

// TryAcquire locks name in its group if it is free, as [Locker.TryAcquire] does.
func (s *Sharded) TryAcquire(ctx context.Context, name string, opts ...LockOption) (*Lease, error) {
	l, err := s.Group(name)
	if err != nil {
		return nil, err
	}
	return l.TryAcquire(ctx, name, opts...)
}

// Do runs fn while it holds name in its group, as [Locker.Do] does.
func (s *Sharded) Do(ctx context.Context, name string, fn func(ctx context.Context) error, opts ...LockOption) error {
	l, err := s.Group(name)
	if err != nil {
		return err
	}
	return l.Do(ctx, name, fn, opts...)
}

// Inspect says who holds name, as [Locker.Inspect] does. Only the nodes of its group are asked.
func (s *Sharded) Inspect(ctx context.Context, name string) (Status, error) {
	l, err := s.Group(name)
	if err != nil {
		return Status{Name: name}, err
	}
	return l.Inspect(ctx, name)
}

// LastRun asks the name's group which run has used up the period, as [Locker.LastRun] does.
func (s *Sharded) LastRun(ctx context.Context, name string) (*Run, error) {
	l, err := s.Group(name)
	if err != nil {
		return nil, err
	}
	return l.LastRun(ctx, name)
}

// Break frees name from a holder in its group, as [Locker.Break] does.
func (s *Sharded) Break(ctx context.Context, name, token string) error {
	l, err := s.Group(name)
	if err != nil {
		return err
	}
	return l.Break(ctx, name, token)
}

// Init prepares the new nodes of all groups at once, as [Locker.Init] does. The errors of those that
// failed are joined; the others are initialised nevertheless, and Init may be repeated.
func (s *Sharded) Init(ctx context.Context) error {
	return s.all(func(l *Locker) error { return l.Init(ctx) })
}

// InitForce prepares all groups as Init does, even if they have keys of the prefix ([Locker.InitForce]).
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

// Check asks the nodes of all groups at once whether they are fit to vote, as [Locker.Check] does.
// They come in the order of Shard's arguments. Bad arguments of Shard are the one finding of a report
// without a node.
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

// Redeem makes a lease of a ticket in the group of its name, as [Locker.Redeem] does.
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

// AskFor asks the holder of name in its group to give it up, as [Locker.AskFor] does.
func (s *Sharded) AskFor(ctx context.Context, name string) error {
	l, err := s.Group(name)
	if err != nil {
		return err
	}
	return l.AskFor(ctx, name)
}
