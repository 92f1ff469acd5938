package node

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file is a call on its way to a node, and its answer.

// OpRecheck is a release that was answered Gone and waits for a closing check,
// to tell a node that forgot from one that gave the lock to somebody else. It
// exists only inside a pipeline.
const OpRecheck backend.Op = 255

// Call is one request on its way through a pipeline. One with a Token says what to do
// with it, and the pipeline fills in the keys when it builds the batch; any other one
// brings what is to be sent in Own.
type Call struct {
	Op    backend.Op
	Node  int32
	Seq   uint32 // the caller's round, handed back with the answer
	Token *Token
	TTL   time.Duration // Acquire and Extend with a Token
	Own   *backend.Call // what is sent as it is; with a Token, only while that is not over
	Sink  Sink          // nil: nobody wants the answer
	set   *CallSet      // whose it is; nil for a call by itself

	resumes backend.Unfinished // why its earlier runs were unfinished
	deleted bool               // one of them has deleted the lock
	retried bool               // it had its second chance: a connection that broke, an extend that was Stale
	Patient bool               // the caller has nothing better to ask: wait for a probe instead of failing fast
	Owed    bool               // Own is sent again, as an owed delete is, until the node has run it
	Refills bool               // an Extend sets an absent key, although its Token is OnlyMine
	Undo    bool               // a release of an attempt that failed: needed only where something was sent
}

// Sink gets the answers to calls. It must not block. a and its reply are valid
// during the call only.
type Sink interface {
	Answered(c *Call, a *Answer)
}

// Answer is what became of a call.
type Answer struct {
	Code        backend.Code   // None: unknown, or never sent
	Vote        vote.Vote      // acquires only
	Err         error          // why it failed, or why it does not count
	Left        time.Duration  // how long the node is quarantined yet, or zero
	Quarantined bool           // the node is in quarantine
	foreign     bool           // the node has a foreign seal: nothing it says counts
	Clock       int64          // its TIME − our monotonic clock, µs; of acquires with a fence
	Reply       *backend.Reply // what the node said; nil when it said nothing
}

// deliver hands an answer to whoever wants it. The call is another's then.
func deliver(c *Call, a *Answer) {
	if c.Sink != nil {
		c.Sink.Answered(c, a)
	}
	if c.set != nil {
		c.set.Done(1)
	}
}

// deliverAll hands out results.
func deliverAll(results []Result) {
	for i := range results {
		deliver(results[i].Call, &results[i].Answer)
	}
}

// CallSet is the calls of one round of a token, one per node. When each of them has
// been answered they serve another round, of whichever token: a lease that stands
// carries none, and most rounds allocate none. So who has delivered a call's answer
// must not look at the call again.
type CallSet struct {
	Home *sync.Pool
	Open atomic.Int32 // not answered yet
	Of   []Call
}

// Done takes k calls off: answered, or never submitted.
func (s *CallSet) Done(k int) {
	if s.Open.Add(int32(-k)) == 0 { // #nosec G115 -- a handful
		clear(s.Of) // they lead to the holder
		s.Home.Put(s)
	}
}

// Put makes call i what c is.
func (s *CallSet) Put(i int, c Call) *Call {
	c.Node, c.set = int32(i), s // #nosec G115 -- a handful
	s.Of[i] = c
	return &s.Of[i]
}
