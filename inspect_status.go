package redlock

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file concludes from the nodes' answers who holds a lock and who waits for it; start at statusOf. inspect.go asks
// the nodes.

// Status describes the holder and the waiters of a lock, as the nodes show them.
type Status struct {
	Name string
	// Known reports that the answers show whether the lock is held: a quorum of the nodes answered, and the lock is not
	// in doubt. A node that is in quarantine and has no key counts as silent, since it may have lost the key.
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
	// Since is when the holder's process acquired the lock, by its own clock; with several readers, the earliest
	// time. It is zero if the token has no time, like those of other libraries. A hand-over keeps Token and Since, so
	// Since may include up to eight earlier holds of at most a second each ([Lease.Release]).
	Since time.Time
	// Waiting lists every waiter that a quorum of the nodes has, in the order in which they get the lock.
	Waiting []Waiting
	// Unlisted is the number of waiters that Waiting omits, because a node lists only the first 1 000 of its queue.
	Unlisted int
	Nodes    []NodeStatus // in the order of the Locker's nodes
	// InDoubt reports that a quorum answered and shows no holder, but that a key in Nodes would be on a quorum if the
	// silent nodes had it too. It may be a holder's, or be left from an attempt that failed. Known is false then.
	InDoubt bool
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
	// Reserved is the waiter for which a release has reserved the lock, as its [Waiting.ID] and, after a space, any
	// label. Nobody holds the lock then.
	Reserved    string
	Quarantined bool
	Err         error // why the node did not answer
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

// setWaiters sets the fields of s that describe the waiters.
func (s *Status) setWaiters(states []*inspect.State, need int) {
	var all []inspect.Waiter
	all, s.Unlisted = inspect.Waiters(states, need)

	for _, w := range all {
		s.Waiting = append(s.Waiting, Waiting(w))
	}
}

// statusOf builds the Status of a lock from the nodes' answers. at[i] is the voter that stores the lock's keys on node
// i; on a Cluster that is the voter of the lock's bucket.
func (l *Locker) statusOf(name string, answers []node.Answer, at []*node.Voter) Status {
	s := Status{Name: name}
	need := l.nodes.Majority
	keys := keysByHolder{writers: make(map[string][]time.Duration), readers: make(map[string][]time.Duration), labels: make(map[string]string)}
	var states []*inspect.State

	silent := 0
	for i := range answers {
		a := &answers[i]
		ns := NodeStatus{Node: l.nodes.Names[i], Err: a.Err, Quarantined: at[i].Quarantined()}
		if a.Code == backend.OK {
			state := inspect.StateIn(a.Reply)
			states = append(states, state)
			ns.setKey(state)
			keys.add(&ns)
		}
		s.Nodes = append(s.Nodes, ns)

		// A node in quarantine may have lost the key, so a missing key proves nothing there. A node of a Cluster has
		// neither a reply nor an error if a listing's scan has found no key on it.
		hasKey := a.Code == backend.OK && ns.Type != "none"
		mayHaveLostKey := ns.Quarantined && !hasKey
		if a.Err != nil || mayHaveLostKey {
			silent++
		}
	}

	s.setWaiters(states, need)
	s.setHolder(&keys, need)

	// A holder may have the rest of its quorum on the silent nodes.
	mayBeHeld := !s.Held && keys.most()+silent >= need //mutant:SilenceSaysNo false
	hasQuorum := len(answers)-silent >= need
	s.Known = hasQuorum && !mayBeHeld
	s.InDoubt = hasQuorum && mayBeHeld
	return s
}

// setKey sets the fields of ns that describe the lock's key.
func (ns *NodeStatus) setKey(state *inspect.State) {
	ns.Token = state.Value
	ns.Label = state.Label
	ns.TTL = state.TTL
	ns.Type = state.Type
	ns.Shared = state.Readers

	if w, reserved := inspect.ReservedFor(state); reserved {
		ns.Token = "" // a reservation is stored in the lock's key, but is no holder
		ns.Reserved = w.String()
	}
}

// keysByHolder has one TTL for each node that shows a holder: by token for writers and readers, and together for foreign
// keys.
type keysByHolder struct {
	writers, readers map[string][]time.Duration
	labels           map[string]string // of the writers
	foreign          []time.Duration
	foreignType      string
}

// add records the key of a node that has answered.
func (k *keysByHolder) add(ns *NodeStatus) {
	for _, id := range ns.Shared {
		k.readers[id] = append(k.readers[id], ns.TTL)
	}

	switch {
	case ns.Token != "":
		k.writers[ns.Token] = append(k.writers[ns.Token], ns.TTL)
		k.labels[ns.Token] = ns.Label
	case ns.Type != "none" && ns.Reserved == "" && len(ns.Shared) == 0:
		k.foreign = append(k.foreign, ns.TTL)
		k.foreignType = ns.Type
	}
}

// most returns the largest number of nodes that show one holder.
func (k *keysByHolder) most() int {
	most := len(k.foreign)
	for _, left := range k.writers {
		most = max(most, len(left))
	}
	for _, left := range k.readers {
		most = max(most, len(left))
	}
	return most
}

// setHolder sets the fields of s that describe the holders. A holder needs a quorum. Its lock lasts until fewer than
// that have the key, which is the need-th longest TTL.
func (s *Status) setHolder(keys *keysByHolder, need int) {
	if len(keys.foreign) >= need {
		s.Held = true
		s.Foreign = keys.foreignType
		s.TTL = nthLongest(keys.foreign, need)
	}

	for id, left := range keys.writers {
		if len(left) >= need {
			s.Held = true
			s.Token = id
			s.Label = keys.labels[id]
			s.TTL = nthLongest(left, need)
			s.Since = token.Since(id)
		}
	}

	for id, left := range keys.readers {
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
}
