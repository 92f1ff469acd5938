package waiters

import (
	"cmp"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file builds the calls that keep a line's entry in the queues, and turns their replies into a nodeView.

// PermitsQueue is the suffix of the name under which the waiters of a semaphore queue. The name is not reserved: a lock
// that has it shares that queue.
const PermitsQueue = "#*"

// queueEntry represents a line in the queues on the nodes.
type queueEntry struct {
	Want
	Who    string   // the entry's name in the queues; see backend.Entry
	Keys   []string // the keys of a multi-lock's locks or of a semaphore's permits
	Queues []string // the keys whose queues the entry may join: a multi-lock's Keys, or the key of the single lock or semaphore

	// infos is the only field that changes. By queue, it has the EntryInfo that pollCalls last wrote there, or "" if the entry is
	// not in that queue. So a Leave is sent only where it is needed.
	infos []string
}

// role returns the role of the entry of a line that wants w.
func (w Want) role() backend.Role {
	switch {
	case w.Kind == Shared:
		return backend.RoleReader
	case w.Fair:
		return backend.RoleFair
	}
	return backend.RoleOther
}

// pollCall is one call of a poll.
type pollCall struct {
	backend.Call

	Locks       []int // the locks that the call reads: maps KeyState.Index in the reply to an index into queueEntry.Keys
	IgnoreReply bool  // the line needs nothing from the reply
}

// QueueCall returns a call that operates on the queue of the lock at key.
func QueueCall(op backend.Op, key, bucket string) backend.Call {
	return backend.Call{
		Op: op, Key: key, RoutingKey: bucket,
		Queue: backend.Queue{QueueKey: backend.QueuePrefix + key, EndsKey: backend.EndsPrefix + key},
	}
}

// pollCalls returns the calls of a poll that are the same for all nodes, and records in which queues they put the entry.
// A semaphore also needs the calls of queueEntry.readPermits.
func (e *queueEntry) pollCalls(p *plannedPoll, info backend.EntryInfo, entryTTL time.Duration) (calls []pollCall) {
	if e.infos == nil {
		e.infos = make([]string, len(e.Queues))
	}
	info.Who = e.Who

	for i, key := range e.Queues {
		if p.Anchor != NoAnchor && p.Anchor != i {
			calls = e.appendLeave(calls, i)
			continue
		}

		a := pollCall{Call: QueueCall(backend.Register, key, e.Bucket), Locks: []int{i}}
		a.CounterKey = backend.QueueCounterPrefix + key
		a.LabelKey = backend.LabelKey(key)
		a.Who = e.Who
		a.Number = p.Number
		a.Highest = p.Highest
		a.Lease = entryTTL // the TTL of the entry, not of a lock
		a.Count = 1        // the most entries ahead that the node counts

		if e.Kind == Permit {
			// A semaphore needs its exact place to choose permits, while other lines ask only whether anybody is ahead.
			// Its queue belongs to no lock: readPermits reads the permits.
			a.Count = MaxLocks
			a.Locks = nil
		}

		// A poll without a number writes no entry, so there will be nothing to remove.
		if p.Number != 0 {
			a.EntryInfo = info.Member()
			a.LastEntryInfo = e.infos[i]
			e.infos[i] = a.EntryInfo
		}
		calls = append(calls, a)
	}
	return calls
}

// readPermits returns the calls that read the permits of a semaphore on one node, with all their TTLs if full is set.
// bucketOf maps a routing key to its bucket, because on a Cluster one call cannot read keys of several buckets.
func (e *queueEntry) readPermits(full bool, bucketOf func(routingKey string) int) (calls []pollCall) {
	if e.Kind != Permit {
		return nil
	}

	var keys [][]string
	callOf := make(map[int]int)
	for i, key := range e.Keys {
		bucket := bucketOf(cmp.Or(e.Bucket, key))
		if _, ok := callOf[bucket]; !ok {
			callOf[bucket] = len(calls)
			keys = append(keys, nil)
			calls = append(calls, pollCall{})
		}
		k := callOf[bucket]
		keys[k] = append(keys[k], key)
		calls[k].Locks = append(calls[k].Locks, i)
	}

	for k := range calls {
		calls[k].Call = inspect.ReadCall(keys[k], e.Bucket)
		calls[k].Who = e.Who
		calls[k].LabelKey = "" // a semaphore reports no holder's label
		calls[k].TokensOnly = !full
	}
	return calls
}

// leave returns the calls that remove the entry from all its queues, and records it as removed.
func (e *queueEntry) leave() (calls []pollCall) {
	// An entry that stayed would hold up the waiters behind it until it expires.
	//mutant:NoLeave return nil
	for i := range e.infos {
		calls = e.appendLeave(calls, i)
	}
	return calls
}

// appendLeave appends the call that removes the entry from the queue with the given index, if the entry is there.
func (e *queueEntry) appendLeave(calls []pollCall, queue int) []pollCall {
	if e.infos[queue] == "" {
		return calls
	}

	a := pollCall{Call: QueueCall(backend.Leave, e.Queues[queue], e.Bucket), IgnoreReply: true}
	a.Who = e.Who
	a.LastEntryInfo = e.infos[queue]
	e.infos[queue] = ""
	return append(calls, a)
}

// add merges into v a node's answer to one call of a poll. kind is the kind of the line that polls.
func (v *nodeView) add(kind Kind, call *pollCall, a *node.Answer) {
	// This comes before the checks below, since a call whose reply is not needed can still show that writes fail.
	if a.Err != nil && diag.RefusesLocks(a.Err) {
		v.Unwritable = a.Err
	}

	switch {
	case call.IgnoreReply:
		return
	case call.Locks == nil && a.Code != backend.OK:
		// The call went to a semaphore's queue. The permits can be acquired even if that queue is unusable.
		return
	case a.Err != nil || a.Code != backend.OK:
		v.Err = cmp.Or(v.Err, a.Err, vote.ErrNoReply)
		return
	}

	// A multi-lock has a position in each of its queues, and the worst one decides.
	if p := a.Reply.QueuePosition; p != nil {
		v.Offer = max(v.Offer, p.Offer)
		v.Counter = max(v.Counter, p.Counter)
		v.Length = max(v.Length, p.Length)
		v.Ahead = max(v.Ahead, p.Ahead)
		v.Wait = max(v.Wait, p.Wait)
		for _, lock := range call.Locks {
			v.Blocked[lock] = p.Ahead > 0
		}
	}

	for _, x := range a.Reply.Seen {
		if x.Index < 0 || x.Index >= len(call.Locks) {
			continue
		}

		x.Index = call.Locks[x.Index]
		v.Seen = append(v.Seen, x)
		v.Blocked[x.Index] = v.Blocked[x.Index] || !kind.canAcquireOver(&x)
	}
}

// canAcquireOver reports whether a line of this kind can acquire a lock although its key exists.
func (k Kind) canAcquireOver(key *backend.KeyState) bool {
	// An attempt that has the turn overrides any reservation. A semaphore is in no permit's queue, so it has no turn there.
	if k != Permit && key.IsReservation() {
		return true
	}

	return k == Shared && key.Type == backend.Readers
}
