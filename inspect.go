package redlock

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file has the methods that inspect, list and break locks.

// Status describes the holder and the waiters of a lock, as the nodes show them.
type Status struct {
	Name string
	// Known reports that a quorum of the nodes answered. A node that is in quarantine and has no key does not count,
	// since it may have lost the key.
	Known bool
	// Held reports that a quorum of the nodes has the same holder's token, the same reader's token, or a foreign key.
	Held bool
	// Foreign is the Redis type of the key if another library holds the lock with a key that has no token, such as
	// Redisson's "hash". In that case Token is "", and [Locker.Break] cannot release the lock. A foreign client that
	// writes a token is shown like any other holder.
	Foreign string
	// Token and Label are the holder's, and empty without a holder.
	Token, Label string
	// TTL is how long a quorum of the nodes keeps the lock if it is not renewed. It is zero without a holder, and
	// negative if a foreign client's keys never expire.
	TTL time.Duration
	// Shared lists the tokens of the readers (AcquireShared) that a quorum of the nodes has, sorted, or is nil. If
	// there are readers, Token is "".
	Shared []string
	// Queue has an item for each caller that waits with [WithFair], up to 1 000. It begins with the first caller of each
	// process, in queue order, written as its [Waiting.ID], a space and its label. The other callers follow as bare IDs,
	// because the nodes know only how many there are.
	Queue []string
	// Since is when the holder's process acquired the lock, by its own clock; with several readers, the earliest
	// time. It is zero if the token has no time, like those of other libraries. A hand-over keeps Token and Since, so
	// Since may include up to eight earlier holds of at most a second each ([Lease.Release]).
	Since time.Time
	// Waiting lists every waiter that a quorum of the nodes has, in the order in which they get the lock.
	Waiting []Waiting
	// Unlisted is the number of waiters that Waiting omits, because a node lists only the first 1 000 of its queue.
	Unlisted int
	Nodes    []NodeStatus // in the order of the Locker's nodes
}

// NodeStatus describes a lock on one node.
type NodeStatus struct {
	Node  string
	Token string // "" if the lock is free
	Label string
	// TTL is the key's remaining time. It is negative for a key without expiry, which this library never writes.
	TTL time.Duration
	// Type is the Redis type of the key: "none", "string", or another type. A key of another type is a foreign
	// client's, unless Shared lists readers.
	Type string
	// Shared lists the tokens of the readers on this node, sorted.
	Shared []string
	// Reserved is the waiter for which a release has reserved the lock, in the form of [Status.Queue]. Nobody holds
	// the lock then.
	Reserved    string
	Quarantined bool
	Err         error // why the node did not answer
}

// Inspect reads the holder and the waiters of the lock on name from every node. The result is a snapshot, and may
// be out of date when Inspect returns. Nodes that do not answer are reported in the Status. To inspect a lock that
// is acquired with [WithBucket], make the Locker with that option. The waiters of a [Semaphore] are those of
// its name followed by "#*". Like [Locker.Held] and [Locker.Break], Inspect also takes the names that only package
// redsync can lock, which have control characters or are not UTF-8.
//
// The error is that of ctx, [ErrClosed], or [ErrConfig] for an invalid name or a list of nodes that is not in force. A
// list is not in force if one of its nodes is retired, closed by an unfinished change, or sealed for a later list or
// another number of nodes. Nodes without a seal, or with another max TTL, can be inspected.
func (l *Locker) Inspect(ctx context.Context, name string) (Status, error) {
	return l.inspectIn(ctx, name, l.settings.lock.bucket)
}

func (l *Locker) inspectIn(ctx context.Context, name, bucket string) (Status, error) {
	s := Status{Name: name}
	if err := l.checkName(name); err != nil {
		return s, err
	}

	key := l.settings.prefix + name
	routingKey := l.nodes.RoutingKey(name, bucket)
	var answers []node.Answer
	err := l.nodes.WhileInForce(ctx, name, bucket, func() (err error) {
		answers, err = l.nodes.Ask(ctx, nil, func(int) backend.Call { return inspect.Call(key, routingKey) })
		return err
	})
	// Without a quorum the Status still shows what each node has answered.
	if err != nil && !errors.Is(err, ErrNoQuorum) {
		return s, err
	}

	at := make([]*node.Voter, len(l.nodes.Voters))
	for i, v := range l.nodes.Voters {
		at[i] = v.ForKey(routingKey)
	}
	s = l.statusOf(name, answers, at)
	s.Known = s.Known && err == nil // with an error, too few nodes returned their seals
	return s, nil
}

// nthLongest sorts ttls and returns the n-th longest. A negative TTL means no expiry, and counts as the longest.
func nthLongest(ttls []time.Duration, n int) time.Duration {
	slices.Sort(ttls)
	endless, _ := slices.BinarySearch(ttls, 0) // the negative TTLs sort first
	if endless >= n {
		return ttls[0]
	}
	return ttls[len(ttls)-(n-endless)]
}

// Waiting describes the callers in one process that wait for a lock in the same way. A process whose callers wait in
// different ways, such as readers and writers, is listed once for each way. A process reports its callers about every
// 0.7 s, so a shorter wait behind a holder of the same [Locker] may not be listed.
type Waiting struct {
	Process string    // identifies the process; changes with every start
	Since   time.Time // when the first caller began to wait, by its host's clock
	// ID is Process, a dot and a number. A waiter of [Locker.AcquireAll] has the same ID at all its locks.
	ID      string
	Label   string // the label of the first caller; see [WithLabel]
	Callers int    // how many callers wait, with any lists of AcquireAll
	Shared  bool   // the callers are readers
	Fair    bool   // the callers wait with [WithFair]
}

// maxQueueListed limits the length of Status.Queue.
const maxQueueListed = 1000

// setWaiters sets the fields of s that describe the waiters.
func (s *Status) setWaiters(states []*inspect.State, need int) {
	var all []inspect.Waiter
	all, s.Unlisted = inspect.Waiters(states, need)

	for _, w := range all {
		s.Waiting = append(s.Waiting, Waiting(w))
		if w.Fair {
			s.Queue = append(s.Queue, w.String())
		}
	}

	// The nodes know only the first caller of each process, and how many follow. Those are listed as bare IDs.
	for _, w := range all {
		if w.Fair {
			room := maxQueueListed - len(s.Queue)
			otherCallers := max(0, min(w.Callers-1, room))
			s.Queue = append(s.Queue, slices.Repeat([]string{w.ID}, otherCallers)...)
		}
	}
}

// statusOf builds the Status of a lock from the nodes' answers. at[i] is the voter that stores the lock's keys on node
// i; on a Cluster that is the voter of the lock's bucket.
func (l *Locker) statusOf(name string, answers []node.Answer, at []*node.Voter) Status {
	s := Status{Name: name}
	need := l.nodes.Majority
	known := 0

	// Collect one TTL for each node that shows a holder: by token for writers and readers, and together for foreign
	// keys.
	ttls := make(map[string][]time.Duration)
	shared := make(map[string][]time.Duration)
	labels := make(map[string]string)
	var foreign []time.Duration
	var foreignType string
	var states []*inspect.State

	for i := range answers {
		a := &answers[i]
		ns := NodeStatus{Node: l.nodes.Names[i], Err: a.Err}
		quarantined := at[i].Quarantined()
		if a.Code == backend.OK {
			state := inspect.StateIn(a.Reply)
			states = append(states, state)
			if !quarantined || state.Type != "none" {
				known++ // a node in quarantine may have lost the key, so a missing key proves nothing there
			}

			ns.Token = state.Value
			ns.Label = state.Label
			ns.TTL = state.TTL
			ns.Type = state.Type
			if w, reserved := inspect.ReservedFor(state); reserved {
				ns.Token = "" // a reservation is stored in the lock's key, but is no holder
				ns.Reserved = w.String()
			}

			ns.Shared = state.Readers
			for _, id := range ns.Shared {
				shared[id] = append(shared[id], ns.TTL)
			}
			switch {
			case ns.Token != "":
				ttls[ns.Token] = append(ttls[ns.Token], ns.TTL)
				labels[ns.Token] = ns.Label
			case ns.Type != "none" && ns.Reserved == "" && len(ns.Shared) == 0:
				foreign = append(foreign, ns.TTL)
				foreignType = ns.Type
			}
		}

		ns.Quarantined = quarantined
		s.Nodes = append(s.Nodes, ns)
	}

	s.Known = known >= need
	s.setWaiters(states, need)

	// A holder needs a quorum. Its lock lasts until fewer than that have the key, which is the need-th longest TTL.
	if len(foreign) >= need {
		s.Held = true
		s.Foreign = foreignType
		s.TTL = nthLongest(foreign, need)
	}
	for id, left := range ttls {
		if len(left) >= need {
			s.Held = true
			s.Token = id
			s.Label = labels[id]
			s.TTL = nthLongest(left, need)
			s.Since = token.Since(id)
		}
	}
	for id, left := range shared {
		if len(left) >= need {
			s.Held = true
			s.Shared = append(s.Shared, id)
			s.TTL = max(s.TTL, nthLongest(left, need))
			if at := token.Since(id); s.Since.IsZero() || at.Before(s.Since) {
				s.Since = at
			}
		}
	}
	slices.Sort(s.Shared)
	return s
}

// Held returns the [Status] of every held lock whose name matches pattern, sorted by name. In pattern, * matches any
// text, ? matches one character, and a backslash escapes either; "" means "*". With WithKeyPrefix("") any key may be a
// lock, so the pattern must begin with literal text that the lock names share.
//
// If the pattern has a wildcard, Held scans the keys of every server (SCAN) on a separate connection, and pauses
// between pages so that it takes at most half of the server's time. A pattern without a wildcard needs no scan. Held
// may or may not see changes that happen meanwhile. A lock whose key is on only a minority of the nodes is not held,
// and is left out.
//
// Nodes that do not answer are skipped. If no quorum is left, the error is a *[QuorumError] with the pattern as
// its Name. A list of nodes that is not in force is an [ErrConfig], as for [Locker.Inspect].
func (l *Locker) Held(ctx context.Context, pattern string) ([]Status, error) {
	return l.list(ctx, pattern, inspect.Names, func(s Status) bool { return s.Held })
}

// Busy is like [Locker.Held], but also returns locks that have waiters and no holder, so a contended lock is listed
// even between two holders. The waiters of a [Semaphore] are listed under its name followed by "#*", and its permits as
// separate locks.
func (l *Locker) Busy(ctx context.Context, pattern string) ([]Status, error) {
	return l.list(ctx, pattern, inspect.Busy, func(s Status) bool { return s.Held || len(s.Waiting) > 0 })
}

// list returns the Status of each lock that find reports for pattern and for which wanted is true.
func (l *Locker) list(ctx context.Context, pattern string, find func(context.Context, *nodeset.Set, string, inspect.Found) error, wanted func(Status) bool) ([]Status, error) {
	if err := checkPattern(pattern); err != nil {
		return nil, err
	}

	var all []Status
	err := find(ctx, l.nodes, pattern, func(name string, answers []node.Answer, at []*node.Voter) {
		if s := l.statusOf(name, answers, at); wanted(s) && l.checkName(name) == nil {
			all = append(all, s)
		}
	})
	if err == nil {
		err = l.nodes.RequireInForce(ctx, pattern, "") // after the scan, which may outlast a change of the nodes
	}
	if err != nil {
		return nil, err
	}
	return all, nil
}

// maxToken is the length of the longest token, which is a value that a program of package redsync has chosen.
const maxToken = 512

// Break forcibly releases the lock on name, but only from the holder whose token is given. The holder's renewals do not
// restore the lock: its Lease is lost ([LostBroken]) at the next renewal, and a lease without renewal lasts until its
// TTL ends. Until then there may be two holders. For a hundredth of the TTL after the last renewal, the holder's
// process may still hand the lease over to another of its callers. To break a lock that is acquired with [WithBucket],
// make the Locker with that option.
//
// A holder that releases within a second may hand its token over to another caller of its process ([Lease.Release]), and
// Break then ends that caller's lease. The token of a longer hold passes to nobody.
//
// Break also deletes a foreign client's key that has the token, without notifying that client. It never deletes a key
// without a token ([Status.Foreign]).
//
// Break wakes the lock's first waiter. Unlike a release it does not reserve the lock for that waiter.
//
// Break returns nil if a quorum confirms that this holder does not hold the lock, whether or not it did before.
// It returns a *[QuorumError] if another holder has the lock ([ErrHeld]) or no quorum answered ([ErrNoQuorum]). It
// reads the seals first, and writes nothing to a list of nodes that is not in force ([ErrConfig], as for
// [Locker.Inspect]).
func (l *Locker) Break(ctx context.Context, name, token string) error {
	if err := l.checkName(name); err != nil {
		return err
	}
	if token == "" || len(token) > maxToken {
		return &ConfigError{"token", "", "must be the holder's token, which Inspect shows"}
	}

	if err := l.nodes.RequireInForce(ctx, name, l.settings.lock.bucket); err != nil {
		return err
	}

	// If this Locker has the lease, it must stop handing it over before the keys go.
	key := l.settings.prefix + name
	l.lines.MarkBroken(name, token)
	answers, err := l.nodes.Ask(ctx, nil, func(int) backend.Call {
		return inspect.BreakCall(key, l.settings.lock.bucket, token, l.settings.maxTTL)
	})
	if err != nil {
		return err
	}
	l.lines.NotifyBroken(key, l.settings.lock.bucket)

	// A key that was absent counts as deleted, so Break can be repeated.
	e := &QuorumError{Name: name, N: len(l.nodes.Voters), Need: l.nodes.Majority}
	var all *multierror.Error
	for i := range answers {
		switch a := &answers[i]; a.Code {
		case backend.Deleted, backend.Gone:
			e.Granted++
		case backend.Other:
			e.Held++
		default:
			e.Failed++
			all = appendNode(all, l.nodes.Names[i], "break", a.Err)
		}
	}

	if e.Granted >= e.Need {
		return nil
	}
	e.Nodes = all
	return e
}
