package redlock

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// This file has the methods that inspect, list and break locks.

// Inspect reads the holder and the waiters of the lock on name from every node. The result is a snapshot, and may
// be out of date when Inspect returns. Nodes that do not answer are reported in the Status. The waiters of a
// [Semaphore] are those of its name followed by "#*".
//
// Inspect also finds the locks whose names have control characters or are not UTF-8, as package redsync allows. If no
// node has a key or a waiter under such a name, or under one that begins with a byte order mark, the name is invalid:
// "job\n" is more likely a mistake for "job" than a free lock.
//
// The error is that of ctx, [ErrClosed], or [ErrConfig] for an invalid name or a list of nodes that is not in force. A
// list is not in force if one of its nodes is retired, closed by an unfinished change, or sealed for a later list or
// another number of nodes. Nodes without a seal, or with another max TTL, can be inspected.
func (l *Locker) Inspect(ctx context.Context, name string) (Status, error) {
	return l.inspectIn(ctx, name, l.settings.lock.bucket)
}

// inspectIn is Inspect for a caller that has the given WithBucket.
func (l *Locker) inspectIn(ctx context.Context, name, bucket string) (Status, error) {
	if err := l.checkName(name); err != nil {
		return Status{Name: name}, err
	}

	s, err := l.inspectAt(ctx, name, "")
	for _, copies := range l.nodes.Places(name, bucket)[1:] {
		if err != nil || s.Held {
			break
		}

		// A client of 0.8 holds only the copy.
		var other Status
		other, err = l.inspectAt(ctx, name, copies)
		if other.Held || !other.Known {
			s = other
		}
	}

	if err == nil && s.isUnused() {
		if err := checkUnmatched(ctx, "name", name); err != nil {
			return Status{Name: name}, err
		}
	}
	return s, err
}

// inspectAt reads a lock at one of its places.
func (l *Locker) inspectAt(ctx context.Context, name, bucket string) (Status, error) {
	s := Status{Name: name}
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

	// With an error, too few nodes returned their seals.
	if err != nil {
		s.Known = false
		s.InDoubt = false
	}
	return s, nil
}

// isUnused reports whether a quorum has answered, and no node has a key or a waiter of the lock.
func (s *Status) isUnused() bool {
	hasKey := slices.ContainsFunc(s.Nodes, func(n NodeStatus) bool { return n.Err == nil && n.Type != "none" })
	return s.Known && !hasKey && len(s.Waiting) == 0
}

// Held returns the [Status] of every held lock whose name matches pattern, sorted by name. In pattern, * matches any
// text, ? matches one character, and a backslash escapes either; "" means "*". With WithKeyPrefix("") any key may be a
// lock, so the pattern must begin with literal text that the lock names share.
//
// If the pattern has a wildcard, Held scans the keys of every server (SCAN) on a separate connection, and pauses
// between pages so that it takes at most half of the server's time. A pattern without a wildcard needs no scan. Held
// may or may not see changes that happen meanwhile. A lock whose key is on only a minority of the nodes is not held,
// and is left out. So is one that is in doubt ([Status.InDoubt]): while a node is silent, only [Locker.Inspect] tells
// whether a lock is free.
//
// Nodes that do not answer are skipped. If no quorum is left, the error is a *[QuorumError] with the pattern as
// its Name. It also matches [ErrConfig] if misconfigured nodes are the cause, as for an acquire. A list of nodes that is
// not in force is an ErrConfig, as for [Locker.Inspect], and so is a pattern with stray bytes that matches nothing.
func (l *Locker) Held(ctx context.Context, pattern string) ([]Status, error) {
	return l.list(ctx, pattern, inspect.Names, func(s Status) bool { return s.Held })
}

// Busy is like [Locker.Held], but also returns locks that have waiters and no holder, so a contended lock is listed
// even between two holders. The waiters of a [Semaphore] are listed under its name followed by "#*", and its permits as
// separate locks.
func (l *Locker) Busy(ctx context.Context, pattern string) ([]Status, error) {
	return l.list(ctx, pattern, inspect.Busy, isBusy)
}

func isBusy(s Status) bool { return s.Held || len(s.Waiting) > 0 }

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
		return nil, l.majority().withKinds(err)
	}

	if len(all) == 0 {
		return nil, checkUnmatched(ctx, "pattern", pattern)
	}
	return all, nil
}

// maxToken is the length of the longest token, which is a value that a program of package redsync has chosen.
const maxToken = 512

// Break forcibly releases the lock on name, but only from the holder whose token is given. The holder's renewals do not
// restore the lock: its Lease is lost ([LostBroken]) at the next renewal, and a lease without renewal lasts until its
// TTL ends. Until then there may be two holders. For a hundredth of the TTL after the last renewal, the holder's
// process may still hand the lease over to another of its callers. If the holder has [WithBucket] and has died,
// its second key lasts for its TTL, unless this Locker has that option too.
//
// A holder that releases within a second may hand its token over to another caller of its process ([Lease.Release]), and
// Break then ends that caller's lease. The token of a longer hold passes to nobody.
//
// Break also deletes a foreign client's key that has the token, without notifying that client. It never deletes a key
// without a token ([Status.Foreign]). On a Cluster it also deletes the plain key of a mutex, which go-redsync locks, unless
// that key's master is down. Without the right to that key the error is [ErrConfig], and the lock's other keys are gone.
//
// A long mutex of package redsync comes back if the servers lose their data before its holder has noticed the Break.
//
// Break wakes the lock's first waiter. Unlike a release it does not reserve the lock for that waiter.
//
// Break returns nil if a quorum confirms that this holder does not hold the lock, whether or not it did before.
// It returns a *[QuorumError] if another holder has the lock ([ErrHeld]) or no quorum answered ([ErrNoQuorum]). It
// reads the seals first, and writes nothing to a list of nodes that is not in force ([ErrConfig], as for
// [Locker.Inspect]). A name or a token with stray bytes that matches nothing is an ErrConfig too.
func (l *Locker) Break(ctx context.Context, name, token string) error {
	if err := l.checkName(name); err != nil {
		return err
	}
	if token == "" || len(token) > maxToken {
		return &ConfigError{"token", "", "must be the holder's token, which Inspect shows"}
	}

	if err := l.nodes.RequireInForce(ctx, name, l.settings.lock.bucket); err != nil {
		return l.majority().withKinds(err)
	}

	// If this Locker has the lease, it must stop handing it over before the keys go.
	l.lines.MarkBroken(name, token)
	var answers []node.Answer
	var failed error
	places := l.nodes.Places(name, l.settings.lock.bucket)
	for _, bucket := range places {
		here, err := l.breakAt(ctx, name, bucket, token)
		answers = append(answers, here...)
		failed = cmp.Or(failed, err)
	}

	// The plain key goes before the waiters are woken, which would otherwise have to replace it.
	hadPlain, err := l.nodes.BreakPlain(ctx, name, token)
	for _, bucket := range places {
		l.lines.NotifyBroken(l.settings.prefix+name, bucket)
	}
	if err := cmp.Or(err, failed); err != nil {
		return err
	}

	if hadPlain || slices.ContainsFunc(answers, func(a node.Answer) bool { return a.Code == backend.Deleted }) {
		return nil
	}
	if rule := diag.Stray(ctx, token); rule != "" {
		return &ConfigError{"token", "", rule} // a reader that has the token without those bytes keeps the lock
	}
	if slices.ContainsFunc(answers, func(a node.Answer) bool { return a.Code == backend.Other }) {
		return nil // a minority has a key under the name
	}
	return checkUnmatched(ctx, "name", name)
}

// breakAt deletes the key of token at one place of a lock. It fails unless a quorum confirms that the key is gone.
func (l *Locker) breakAt(ctx context.Context, name, bucket, token string) ([]node.Answer, error) {
	key := l.settings.prefix + name
	answers, err := l.nodes.Ask(ctx, nil, func(int) backend.Call { return inspect.BreakCall(key, bucket, token, l.settings.maxTTL) })
	if err != nil {
		return nil, err
	}

	// A key that was absent counts as deleted, so Break can be repeated.
	e := &QuorumError{Name: name, N: len(l.nodes.Voters), Need: l.nodes.Majority}
	for i := range answers {
		switch a := &answers[i]; a.Code {
		case backend.Deleted, backend.Gone:
			e.Granted++
		case backend.Other:
			e.Held++
		default:
			e.Failed++
			e.Nodes = appendNode(e.Nodes, l.nodes.Names[i], "break", a.Err)
		}
	}

	if e.Granted < e.Need {
		return nil, l.majority().withKinds(e)
	}
	return answers, nil
}
