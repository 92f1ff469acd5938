package node

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file is how a pipeline asks a node for a place in a queue.

// QueueEntry is what an attempt says of its place in a queue.
type QueueEntry struct {
	Key    string // of the counter of tickets
	Who    string
	Ticket int64 // 0: it wants no entry
	Lease  time.Duration
	Counts time.Duration // how long the counter lives after this try
	Places int
	Sent   []bool // whether it ever went out, per node; guarded by the node
}

// call is the part of an acquire that is about the queue.
func (p *QueueEntry) call(t *Token) backend.Queue {
	return backend.Queue{
		QueueKey: t.QueueKey, EndsKey: t.EndsKey, TicketKey: p.Key, Who: p.Who, Ticket: p.Ticket,
		Lease: p.Lease, TicketTTL: p.Counts, Places: p.Places,
	}
}

// LeaveCall takes the entry of a waiter away, and lets the next one have what was kept
// for it: a release may have kept the name on a node where who has won it since came
// too early. Where the lock is somebody's, nothing else happens.
func LeaveCall(t *Token) backend.Call {
	return backend.Call{
		Op: backend.Leave, Key: t.Key, WakeKey: t.WakeKey,
		Queue: backend.Queue{QueueKey: t.QueueKey, EndsKey: t.EndsKey, Who: t.InQueue.Who},
	}
}
