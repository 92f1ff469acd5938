package cluster

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/scripts"
)

// This file reaches the plain key of a mutex: the lock's key without a bucket's tag, which is what go-redsync locks. That
// key is no vote, and has no seal. So its calls follow redirections as go-redis does, over the links of the buckets.

// PlainOp is what a [PlainCall] does.
type PlainOp string

// The operations of plain.lua.
const (
	PlainRead PlainOp = "read"
	PlainKeep PlainOp = "keep" // sets the key if it is absent, and extends one that has the value
	PlainTake PlainOp = "take" // like PlainKeep, but go-redsync's key with the value is another holder's
	PlainDrop PlainOp = "drop" // deletes a key that has the value
	PlainUndo PlainOp = "undo" // like PlainDrop, but leaves go-redsync's key
)

// PlainState is what a [PlainCall] has found, before it wrote.
type PlainState int

// The states, as plain.lua numbers them.
const (
	PlainFree   PlainState = iota // no lock, or no answer
	PlainOther                    // the key of another holder, who has no votes
	PlainTheirs                   // a key with the call's value, which go-redsync has set or extended
	PlainOurs                     // a key with the call's value, which package redsync has set
	PlainLeft                     // a key that package redsync has set to another value
)

// PlainCall is an operation on a plain key.
type PlainCall struct {
	Op         PlainOp
	Key, Value string
	TTL        time.Duration
	Patience   time.Duration // how long the caller waits for the master
	OnNote     bool          // the call is about the note of Key, which needs no right beyond those of any lock

	// HasVotes reports whether Value still holds the lock's votes. Only PlainKeep and PlainTake need it.
	HasVotes func() bool
}

const (
	// briefWait is what is left of a call's patience if its master has already used that up in another call, or if its
	// context ends. It lets a master that works answer, so that the caller knows what it has written.
	briefWait = 100 * time.Millisecond
	// plainTries bounds the requests of one call. A migration takes four.
	plainTries = 8
)

var plainScript = scripts.Load("plain")

// Plain runs c. A master that fails or does not answer in time shows no lock, since a mutex must outlive it. So the error
// is only that of ctx, diag.ErrClosed, or a refusal for want of a right.
func (o *Owners) Plain(ctx context.Context, c PlainCall) (PlainState, error) {
	// Such a key would be that of another lock, or a seal.
	tags := BucketTags()
	if slices.ContainsFunc(tags[:], func(tag string) bool { return strings.HasPrefix(c.Key, tag) }) {
		return PlainFree, nil
	}

	keys := []string{c.Key, noteKey(c.Key)}
	if c.OnNote {
		keys = keys[1:]
	}
	state, holder, err := o.awaitPlain(ctx, c, keys, "")

	// Whoever has the votes knows that another mutex's key is a leftover. The votes are checked after the key was seen, or a
	// caller that has paused would replace the key of its successor.
	if state == PlainLeft && c.HasVotes != nil && c.HasVotes() {
		state, _, err = o.awaitPlain(ctx, c, keys, holder)
	}
	return state, err
}

// noteKey returns the key that says which value package redsync has given to a plain key. It lies in the same slot.
func noteKey(key string) string { return slotTag(slotOf(key)) + backend.NotePrefix + key }

// plainRequest is a run of plain.lua, and its result.
type plainRequest struct {
	eval   backend.Evaluation
	began  time.Time
	isLate func() bool // reports whether it must no longer be sent
	result backend.Value
	err    error
}

// awaitPlain runs plain.lua, and waits for as long as c allows. holder is the value of a key that is PlainLeft.
func (o *Owners) awaitPlain(ctx context.Context, c PlainCall, keys []string, replaced string) (state PlainState, holder string, err error) {
	brief := min(c.Patience, briefWait)
	wait, giveUp := context.WithTimeout(o.ctx, max(c.Patience-o.overdueFor(c.Key), brief))
	defer giveUp()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(brief, giveUp) })()

	// A delete goes on without its caller. Any other request would come too late, and might pass the delete.
	deletes := c.Op == PlainDrop || c.Op == PlainUndo
	r := &plainRequest{
		eval:   backend.Evaluation{Script: plainScript, Keys: keys, Args: []string{string(c.Op), c.Value, backend.Millis(c.TTL), replaced}, Outcome: plainOutcome},
		began:  time.Now(),
		isLate: func() bool { return wait.Err() != nil && !deletes },
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		o.routePlain(r)
	}()

	select {
	case <-done:
		if r.result.Kind == backend.List {
			return PlainState(r.result.List[0].Integer), r.result.List[1].Text, nil
		}
		if r.err != nil {
			return PlainFree, "", r.err
		}
	case <-wait.Done():
	}

	if o.ctx.Err() != nil {
		return PlainFree, "", diag.ErrClosed
	}
	return PlainFree, "", ctx.Err()
}

func plainOutcome(v backend.Value) backend.Code {
	if !v.IsListOf(backend.Integer, backend.Text) {
		return backend.None
	}
	return backend.OK
}

// overdueFor returns for how long the master of key has left requests for plain keys unanswered.
func (o *Owners) overdueFor(key string) time.Duration {
	view := o.lastView()
	if view == nil {
		return 0
	}
	addr := view.masterOf(slotOf(key))

	o.mu.Lock()
	defer o.mu.Unlock()
	if m := o.members[addr]; m != nil {
		if since := m.plainAsked.Load(); since != nil {
			return time.Since(*since)
		}
	}
	return 0
}
