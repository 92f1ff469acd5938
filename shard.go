package redlock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/redlock-go/redlock/internal/core/admin/change"
	"github.com/redlock-go/redlock/internal/core/admin/change/carry"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/core/token"
)

// Sharded spreads locks over several independent groups of nodes; each lock belongs to one group. More groups
// give more throughput, and a group that loses its quorum affects only its own locks. Sharded has most methods of a
// [Locker], and is safe for concurrent use. For a semaphore, or to change the nodes of a group, use that group's Locker
// ([Sharded.Group]).
//
// A lock's group is found by rendezvous hashing over the group names ([WithGroupName]). So clients with the same
// groups agree, in whatever order they list them, and a new group takes over its share of the locks (one in n)
// and moves no others. A group without a name is identified by the addresses of its nodes: clients whose lists
// differ, even in the spelling of an address, then do not exclude each other on the locks that moved. So name the
// groups before you replace or move a node. To add, remove or rename a group, stop all clients, or let the leases
// of the old list end before the first client with the new list starts.
//
// A lock that moves to another group leaves its state behind. Its job may run again in the same period or for the same
// tick, and its crash pause ends. Its ticket no longer keeps other callers out, and can still be redeemed while one of
// them holds the lock. Its fencing tokens start from the clocks of the new group, so they fall if those clocks are
// behind. [Sharded.Init] and [Sharded.Check] count such locks.
type Sharded struct {
	groups []*Locker
	seeds  []uint64 // for each group, the hash of its name; see shardWeight
	err    error    // a bad argument of Shard, reported by every call
}

// Shard spreads locks over groups of nodes, each a Locker made by [New]; one group is enough. Shard does no I/O.
// If there is no group, a group is nil, or two groups have the same name or share a server, the methods of the result
// report a *[ConfigError]. [Sharded.Close] closes the groups. A group with a failover client needs [WithGroupName].
func Shard(groups ...*Locker) *Sharded {
	s := &Sharded{groups: groups}
	if len(groups) == 0 {
		s.err = &ConfigError{"groups", "none", "give at least one Locker"}
	}

	in := make(map[string]int) // maps a server's address to the index of its group
	for i, l := range groups {
		if l == nil {
			s.err = errors.Join(s.err, &ConfigError{fmt.Sprintf("group %d", i), "nil", "make it with New"})
			s.seeds = append(s.seeds, 0) // keeps the indexes of later groups right
			continue
		}

		for _, where := range l.nodes.Where {
			if j, ok := in[where]; ok {
				s.err = errors.Join(s.err, &ConfigError{fmt.Sprintf("group %d", i), where,
					fmt.Sprintf("is a server of group %d too; groups are independent: list every server in one of them", j)})
			}
			in[where] = i
		}

		if l.settings.group == "" && slices.ContainsFunc(l.nodes.Where, sentinel.IsClientName) {
			s.err = errors.Join(s.err, &ConfigError{fmt.Sprintf("group %d", i), "",
				"has a failover client, which shows no address by which all processes would know the group; name it with WithGroupName"})
		}

		// Groups without names have equal seeds only if they share their servers, which has been reported above.
		seed := fnv64(l.GroupName())
		if j := slices.Index(s.seeds, seed); j >= 0 && l.settings.group != "" {
			s.err = errors.Join(s.err, &ConfigError{fmt.Sprintf("group %d", i), l.settings.group,
				fmt.Sprintf("is the name of group %d too; give every group its own", j)})
		}
		s.seeds = append(s.seeds, seed)
	}
	return s
}

// groupDigest returns the hash that identifies the group in a ticket. It is short, so that it does not reveal the
// addresses.
func (l *Locker) groupDigest() string { return fmt.Sprintf("%08x", fnv64(l.GroupName())>>32) }

// Acquire waits for the lock on name in its group, as [Locker.Acquire] does.
func (s *Sharded) Acquire(ctx context.Context, name string, opts ...LockOption) (*Lease, error) {
	l, err := s.groupOfLock(name)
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

// AcquireShared acquires the read lock on name in its group, as [Locker.AcquireShared] does.
func (s *Sharded) AcquireShared(ctx context.Context, name string, opts ...LockOption) (*Lease, error) {
	l, err := s.groupOfLock(name)
	if err != nil {
		return nil, err
	}
	return l.AcquireShared(ctx, name, opts...)
}

// DoShared runs fn while it holds the read lock on name in its group, as [Locker.DoShared] does.
func (s *Sharded) DoShared(ctx context.Context, name string, fn func(ctx context.Context) error, opts ...LockOption) error {
	l, err := s.groupOfLock(name)
	if err != nil {
		return err
	}
	return l.DoShared(ctx, name, fn, opts...)
}

// TryAcquire acquires the lock on name in its group if it is free, as [Locker.TryAcquire] does.
func (s *Sharded) TryAcquire(ctx context.Context, name string, opts ...LockOption) (*Lease, error) {
	l, err := s.groupOfLock(name)
	if err != nil {
		return nil, err
	}
	return l.TryAcquire(ctx, name, opts...)
}

// Do runs fn while it holds the lock on name in its group, as [Locker.Do] does.
func (s *Sharded) Do(ctx context.Context, name string, fn func(ctx context.Context) error, opts ...LockOption) error {
	l, err := s.groupOfLock(name)
	if err != nil {
		return err
	}
	return l.Do(ctx, name, fn, opts...)
}

// Inspect returns the status of the lock on name, as [Locker.Inspect] does. It asks only the nodes of the lock's
// group.
func (s *Sharded) Inspect(ctx context.Context, name string) (Status, error) {
	l, err := s.groupOfLock(name)
	if err != nil {
		return Status{Name: name}, err
	}
	return l.Inspect(ctx, name)
}

// Job returns the last runs of the job on name in its group, as [Locker.Job] does.
func (s *Sharded) Job(ctx context.Context, name string) (JobStatus, error) {
	l, err := s.groupOfLock(name)
	if err != nil {
		return JobStatus{}, err
	}
	return l.Job(ctx, name)
}

// Reset ends the period and the crash pause of the lock on name in its group, as [Locker.Reset] does.
func (s *Sharded) Reset(ctx context.Context, name string, opts ...LockOption) (ResetResult, error) {
	l, err := s.groupOfLock(name)
	if err != nil {
		return ResetResult{}, err
	}
	return l.Reset(ctx, name, opts...)
}

// Break forcibly releases the lock on name in its group, as [Locker.Break] does.
func (s *Sharded) Break(ctx context.Context, name, token string) error {
	l, err := s.groupOfLock(name)
	if err != nil {
		return err
	}
	return l.Break(ctx, name, token)
}

// Init waits until all groups grant locks, as [Locker.Init] does for each. It joins the errors of the groups
// that failed; the other groups are still initialised, and Init may be repeated.
//
// If Init seals a new group while other groups are already in use, it scans the keys of those, and logs a warning that
// counts the records that moved locks leave behind (see [Sharded]).
func (s *Sharded) Init(ctx context.Context) error { return s.initAll(ctx, (*Locker).Init) }

// InitForce is like Init, but skips the quarantine of new groups. That is safe only where [Locker.InitForce] is.
func (s *Sharded) InitForce(ctx context.Context) error { return s.initAll(ctx, (*Locker).InitForce) }

// initAll calls seal for every group, and warns of the records that locks leave behind by moving to a new group.
func (s *Sharded) initAll(ctx context.Context, seal func(*Locker, context.Context) error) error {
	added := make([]bool, len(s.groups))
	err := s.all(func(i int, l *Locker) error {
		isNew := l.nodes.IsUnsealed(ctx)
		err := seal(l, ctx)
		added[i] = isNew && err == nil
		return err
	})
	if !slices.Contains(added, true) {
		return err
	}

	// Locks move only from the groups that were in use to those that were added.
	s.each(func(i int, l *Locker) {
		if added[i] {
			return
		}

		const warning = "redlock: locks move to a new group, and leave their records behind"
		switch left, err := carry.Count(ctx, l.nodes, func(name string) bool { return added[s.groupIndex(name)] }); {
		case err != nil:
			l.log.Warn(warning, warning, "from_group", i, "error", err)
		case left != carry.Counts{}:
			l.log.Warn(warning, warning, "from_group", i, "jobs", left.Jobs, "crash_pauses", left.Pauses, "tickets", left.Tickets, "fencing_counters", left.Counters)
		}
	})
	return err
}

// Reseal adds nodes to all groups at once, or changes their max TTL, as [Locker.Reseal] does. If any group refuses the
// change ([ErrConfig]), for example because of a ticket, no group is changed. Other failures are handled as in Init.
func (s *Sharded) Reseal(ctx context.Context) error {
	// All groups are asked first, so that the refusal of one leaves the others unchanged.
	if err := s.all(func(_ int, l *Locker) error { return change.JudgeReseal(ctx, l.nodes) }); errors.Is(err, ErrConfig) {
		return err
	}
	return s.all(func(_ int, l *Locker) error { return l.Reseal(ctx) })
}

// all calls f for every group at once, and joins the errors.
func (s *Sharded) all(f func(i int, l *Locker) error) error {
	if s.err != nil {
		return s.err
	}

	errs := make([]error, len(s.groups))
	s.each(func(i int, l *Locker) { errs[i] = s.wrapGroupError(i, f(i, l)) })
	return errors.Join(errs...)
}

// each calls f for every group at once, and waits for all.
func (s *Sharded) each(f func(i int, l *Locker)) {
	var wg sync.WaitGroup
	for i, l := range s.groups {
		wg.Go(func() { f(i, l) })
	}
	wg.Wait()
}

// wrapGroupError prefixes err with the index and the name of group i. It returns nil if err is nil.
func (s *Sharded) wrapGroupError(i int, err error) error {
	switch name := s.groups[i].settings.group; {
	case err == nil:
		return nil
	case name == "":
		return fmt.Errorf("group %d: %w", i, err)
	default:
		return fmt.Errorf("group %d (%q): %w", i, name, err)
	}
}

// Health checks all groups at once, as [Locker.Health] does. It lists their nodes in the order of the arguments of
// [Shard], and sums their leases and waiters. [Health.Err] is nil only if every group can lock, and names each one
// that cannot. To check only the group of one lock, use its Locker ([Sharded.Group]).
func (s *Sharded) Health(ctx context.Context) Health {
	if s.err != nil {
		return Health{configErr: s.err}
	}

	each := make([]Health, len(s.groups))
	s.each(func(i int, l *Locker) { each[i] = l.Health(ctx) })

	var all Health
	for i, h := range each {
		all.Nodes = append(all.Nodes, h.Nodes...)
		all.groups = append(all.groups, s.wrapGroupError(i, h.Err()))
		all.Leases += h.Leases
		all.Waiting += h.Waiting
	}
	return all
}

// Held returns the held locks of all groups, sorted by name, as [Locker.Held] does. If a group fails, it returns no
// locks, and an error that names the group.
func (s *Sharded) Held(ctx context.Context, pattern string) ([]Status, error) {
	return listAll(ctx, s, pattern, (*Locker).Held, func(held Status) string { return held.Name })
}

// Busy returns the locks of all groups that are held or have waiters, as [Locker.Busy] does. If a group fails, it
// returns no locks, and an error that names the group.
func (s *Sharded) Busy(ctx context.Context, pattern string) ([]Status, error) {
	return listAll(ctx, s, pattern, (*Locker).Busy, func(busy Status) string { return busy.Name })
}

// Jobs returns the jobs of all groups, sorted by name, as [Locker.Jobs] does. A group that fails is handled as in
// [Sharded.Held]. A job that has moved to a new group is listed once for each group that has records of it.
func (s *Sharded) Jobs(ctx context.Context, pattern string) ([]JobStatus, error) {
	return listAll(ctx, s, pattern, (*Locker).Jobs, func(job JobStatus) string { return job.Name })
}

// listAll calls list for every group at once, and returns all results sorted by name.
func listAll[T Status | JobStatus](ctx context.Context, s *Sharded, pattern string, list func(*Locker, context.Context, string) ([]T, error), name func(T) string) ([]T, error) {
	if err := checkPattern(pattern); err != nil {
		return nil, err
	}

	each := make([][]T, len(s.groups))
	err := s.all(func(i int, l *Locker) (err error) {
		each[i], err = list(l, diag.Verbatim(ctx), pattern) // the matches may all be in another group
		return err
	})
	if err != nil {
		return nil, err
	}

	all := slices.Concat(each...)
	if len(all) == 0 {
		return nil, checkUnmatched(ctx, "pattern", pattern)
	}

	slices.SortStableFunc(all, func(a, b T) int { return strings.Compare(name(a), name(b)) })
	return all, nil
}

// Check tests the nodes of all groups at once, as [Locker.Check] does. The reports are in the order of the
// arguments of [Shard]. If those arguments were bad, Check returns one report without a node, with that finding.
//
// Check also scans the keys of each group, and counts the records of locks that belong to other groups (see [Sharded]).
// It reports them as a [Warning] on the group's first node.
func (s *Sharded) Check(ctx context.Context) []NodeReport {
	if s.err != nil {
		r := NodeReport{}
		r.add(Problem, s.err.Error(), "fix the arguments of Shard")
		return []NodeReport{r}
	}

	each := make([][]NodeReport, len(s.groups))
	s.each(func(i int, l *Locker) {
		each[i] = l.Check(ctx)
		if len(s.groups) > 1 {
			s.checkLeftBehind(ctx, i, &each[i][0])
		}
	})
	return slices.Concat(each...)
}

// checkLeftBehind adds a warning to r if group i has records of locks that belong to another group.
func (s *Sharded) checkLeftBehind(ctx context.Context, i int, r *NodeReport) {
	switch left, err := carry.Count(ctx, s.groups[i].nodes, func(name string) bool { return s.groupIndex(name) != i }); {
	case err != nil:
		r.add(Warning, "the records that moved locks have left in its group could not be counted: "+err.Error(), "check again when all nodes of the group answer")
	case left != carry.Counts{}:
		r.add(Warning, fmt.Sprintf("its group has records of locks that belong to another group, where they do not count "+
			"(jobs: %d, crash pauses: %d, tickets: %d, fencing counters: %d)", left.Jobs, left.Pauses, left.Tickets, left.Counters),
			"nothing, if those locks are always acquired through Sharded.Group. If a group was added, have the tickets redeemed and "+
				"let the periods and pauses end before clients use it, and keep the clocks of all groups close")
	}
}

// Close closes all groups at once ([Locker.Close]), even if Shard had bad arguments.
func (s *Sharded) Close() error {
	errs := make([]error, len(s.groups))
	s.each(func(i int, l *Locker) {
		if l != nil {
			errs[i] = l.Close()
		}
	})
	return errors.Join(errs...)
}

// Shutdown shuts all groups down gracefully and concurrently, as [Locker.Shutdown] does.
func (s *Sharded) Shutdown(ctx context.Context) error {
	errs := make([]error, len(s.groups))
	s.each(func(i int, l *Locker) {
		if l != nil {
			errs[i] = l.Shutdown(ctx)
		}
	})
	return errors.Join(errs...)
}

// Redeem turns a ticket into a lease in the group that issued it, as [Locker.Redeem] does. That need not be the group
// of the lock's name (see [Sharded.AcquireAll]). A ticket that names none of the groups, as after a group was renamed,
// is tried in one group after the other. The error then matches [ErrTicket] only if one group knows that the ticket was
// used, or all of them find it invalid.
func (s *Sharded) Redeem(ctx context.Context, ticket string, opts ...LockOption) (*Lease, error) {
	t, err := token.ReadTicket(ticket)
	if err != nil {
		return nil, err
	}
	if s.err != nil {
		return nil, s.err
	}

	// Every group but the issuer finds the ticket invalid. So the error of a group that could not tell takes
	// precedence, above all if that group may have used the ticket up.
	var invalid, undecided error
	for _, l := range s.groupsOf(t) {
		lease, err := l.Redeem(ctx, ticket, opts...)
		switch e, isInvalid := errtype.As[*TicketError](err); {
		case err == nil:
			return lease, nil
		case isInvalid && e.Used:
			return lease, err
		case isInvalid:
			invalid = err
		case undecided == nil, errors.Is(err, ErrRedeemUnknown):
			undecided = err
		}
	}
	return nil, cmp.Or(undecided, invalid)
}

// groupsOf returns the groups that may have issued t, starting from the group of t.Name. If no group can have issued
// it, groupsOf returns only the group of t.Name, whose Redeem reports why.
func (s *Sharded) groupsOf(t *token.Ticket) []*Locker {
	home := s.groupIndex(t.Name)
	all := slices.Concat(s.groups[home:], s.groups[:home])

	// The digest names the issuer. If no group has it, any group with the ticket's settings may be the issuer.
	for _, mayHaveGiven := range []func(*Locker) bool{
		func(l *Locker) bool { return l.groupDigest() == t.Group },
		func(l *Locker) bool { return l.namespace() == t.Namespace },
	} {
		if slices.ContainsFunc(all, mayHaveGiven) {
			return slices.DeleteFunc(all, func(l *Locker) bool { return !mayHaveGiven(l) })
		}
	}
	return all[:1]
}

// AskFor asks the holder of the lock on name in its group to release it, as [Locker.AskFor] does.
func (s *Sharded) AskFor(ctx context.Context, name string) error {
	l, err := s.groupOfLock(name)
	if err != nil {
		return err
	}
	return l.AskFor(ctx, name)
}
