package node

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/token"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file defines the calls that are submitted to a node, and their answers.

// OpRecheck is the state of a release that was answered Gone and now waits for a closing check. The check tells a node
// that lost its data from one that granted the lock to another client. OpRecheck exists only inside a pipeline.
const OpRecheck backend.Op = 255

// Call is one request in a pipeline. If it has a Token, the pipeline builds the backend call from Op and the token's
// keys. Otherwise Own holds the backend call.
type Call struct {
	// The request, as its caller has made it. The pipeline changes only Op, from a Release to OpRecheck.
	Op    backend.Op
	Node  int32
	Seq   uint32 // the caller's round number, returned with the answer
	Token *Token
	TTL   time.Duration // for an Acquire or Extend with a Token
	Own   *backend.Call // sent as it is; with a Token, only until the token has ended
	Sink  Sink          // receives the answer; may be nil
	Trace *DeleteTrace  // for the Release of a holder; else nil
	set   *CallSet      // the set that the call belongs to; nil for a single call

	// How the caller wants it handled.
	Renews   bool // this Extend keeps a lease alive, so the node timeout does not end it
	Patient  bool // if the node is down, stay queued instead of failing fast, and have it dialled early (redial.go)
	Owed     bool // resend Own, like an owed delete, until the node has run it
	OnlyMine bool // this Extend does not set an absent key
	Undo     bool // this Release undoes a failed attempt, and is skipped if nothing was sent to the node

	isWriteTest bool // the pipeline has made this call itself (standing.go)

	// Written, if not nil, gets a signal whenever the call has been written to a connection, unless it is full.
	Written chan<- struct{}

	// What has happened to it. The pipeline sets these (rerun.go, late.go), and never clears them.
	askedAt   clock.Instant // when it was submitted, which is no earlier than the time from which its vote counts
	resumed   bool          // an earlier run found that the server lacked its script (NOSCRIPT), or denied one shared with other calls
	retried   bool          // the single retry is used up: by a broken connection, a connection check or an extend's missed deadline
	abandoned bool          // the caller has been told that the node is silent; the reply only updates the pipeline
}

// hasEndedToken reports whether the call belongs to an attempt or a lease that has ended.
func (c *Call) hasEndedToken() bool {
	return c.Token != nil && c.Token.Ended.Load()
}

// needsClosingCheck reports whether the answer to c counts only if the closing check passes.
func (c *Call) needsClosingCheck() bool {
	switch c.Op {
	case backend.Acquire, backend.Extend, backend.Raise, backend.Ticket, backend.Try, backend.Check:
		return true
	case backend.Eval:
		return c.Own.Eval.Checked
	}
	return false
}

// Sink receives the answers to calls. Answered must not block, and must not retain a or a.Reply.
type Sink interface {
	Answered(c *Call, a *Answer)
}

// The subject and the outcome of a call are declared in packages without I/O, so that package protocol can use them.
type (
	// Token is the state of one lock value on the nodes.
	Token = token.Token
	// Answer is the outcome of a call.
	Answer = trust.Answer
)

// failure returns the answer to a call that has failed with err before any reply.
func failure(err error) *Answer {
	a := trust.Failure(err)
	return &a
}

// deliver passes an answer to the call's sink. The call may be reused afterwards, and must not be accessed again.
func deliver(c *Call, a *Answer) {
	if c.Sink != nil {
		c.Sink.Answered(c, a)
	}

	// The set is told last, because it may clear and reuse the call.
	if c.set != nil {
		c.set.Done(1)
	}
}

// deliverAll delivers each of the results.
func deliverAll(results []Result) {
	for i := range results {
		deliver(results[i].Call, &results[i].Answer)
	}
}

// CallSet holds the calls of one round of a token, one per node. Once all are answered, the set returns to Home and is
// reused for a round of any token, so that an idle lease holds no calls and most rounds allocate none. A call must
// therefore not be accessed after its answer has been delivered.
type CallSet struct {
	Home *sync.Pool
	Open atomic.Int32 // number of calls not answered yet
	Of   []Call
}

// Done marks k calls as answered or never submitted, and recycles the set after the last one.
func (s *CallSet) Done(k int) {
	open := s.Open.Add(int32(-k)) // #nosec G115 -- a handful
	if open == 0 {
		clear(s.Of) // drop the references to the holder
		s.Home.Put(s)
	}
}

// Put stores c as the call for node i, and returns a pointer to it.
func (s *CallSet) Put(i int, c Call) *Call {
	c.Node = int32(i) // #nosec G115 -- a handful
	c.set = s
	s.Of[i] = c
	return &s.Of[i]
}
