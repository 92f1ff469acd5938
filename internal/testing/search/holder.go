package search

import (
	"fmt"
	"io"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/protocol"
	"github.com/redlock-go/redlock/internal/core/vote"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file is the holder A of the pipeline's search: the library's trust.State, node.Pipeline and protocol.State, with
// what a Voter and a Locker do around them.

type holder struct {
	setting *setting
	node    *node.Pipeline
	lease   *protocol.State // nil between attempts
	flights []*node.Batch   // the oldest first
	silent  bool            // the oldest batch is late
	broken  error           // why the connection has failed; nil while it works

	ticks, attempts, renewals int

	deleted   []string // the tokens for which a delete was sent on this connection
	violation string
}

type holderAction uint8

const (
	holderTicks holderAction = iota
	holderAcquires
	holderRenews
	holderEnds
	holderDeletes
	holderDrives
	holderFailsToDial
	holderReads
	holderReadsEOF
	holderTimesOut
	holderFindsSilence
	holderStalls
)

type holderEvent struct {
	action  holderAction
	replies string // that are read of the oldest batch
}

// holderOutput is what the pipeline has done to the connection.
type holderOutput struct {
	want  node.Want
	calls string // for WantSend
}

type holderView struct {
	violation string
	token     string // of the attempt or lease, until its delete is submitted
	inFlight  int    // batches
	awaited   int    // calls of the oldest batch

	mayAcquire, mayRenew, mayEnd, mayDelete bool
	backed, broken, silent, settled         bool
}

func newHolder(s *setting) *holder {
	d := s.deployment()
	d.EnableSealing()
	return &holder{setting: s, node: node.NewPipeline(node.Config{Name: nodeName, Deployment: d, Timeout: nodeTimeout})}
}

// now returns the moment of everything in this tick but the reading of replies.
func (h *holder) now() clock.Moment { return h.after(0) }

func (h *holder) after(d time.Duration) clock.Moment {
	mono := time.Hour + time.Duration(h.ticks)*pipelineTick + d
	return clock.Moment{Instant: clock.Instant{Mono: mono, Boot: mono, Wall: time.Duration(wallAt(h.ticks).UnixNano()) + d}}
}

func (h *holder) view() holderView {
	v := holderView{violation: h.violation, inFlight: len(h.flights), broken: h.broken != nil, silent: h.silent, settled: h.node.IsSettled()}
	if len(h.flights) > 0 {
		v.awaited = len(h.flights[0].Calls)
	}
	s, now := h.lease, h.now().Instant
	if s == nil {
		v.mayAcquire = h.attempts < h.setting.attempts
		return v
	}
	v.token, v.mayEnd, v.mayDelete = s.ID, !s.Ended.Load(), s.Ended.Load()
	v.mayRenew = s.IsAlive(now) && h.renewals < h.setting.renewals
	v.backed = !s.IsDeletable() && s.Nodes[0].Backing.Lasts(now)
	return v
}

func (h *holder) apply(e holderEvent) (output holderOutput) {
	switch e.action {
	case holderTicks:
		h.ticks++
	case holderAcquires:
		h.acquire()
	case holderRenews:
		h.renew()
	case holderEnds:
		h.end()
	case holderDeletes:
		h.delete()
	case holderDrives:
		output = h.drive(nil)
	case holderFailsToDial:
		output = h.drive(syscall.ECONNREFUSED)
	case holderReads:
		h.read(e.replies, h.broken)
	case holderReadsEOF:
		h.read(e.replies, io.EOF)
	case holderTimesOut:
		h.read(e.replies, os.ErrDeadlineExceeded)
	case holderFindsSilence:
		h.silent = true
		h.answerAll(h.node.MarkSilent(h.now()))
	case holderStalls:
		h.answerAll(h.node.MarkStalled(os.ErrDeadlineExceeded, h.now()))
	}
	h.node.TakeEvents()
	h.node.ResumeRenewals() // the address never moves, so there is no old server to ask
	return output
}

// acquire begins an attempt. Its label makes the acquire a script, which can meet NOSCRIPT.
func (h *holder) acquire() {
	h.attempts++
	s := &protocol.State{Rules: h.setting.rules, TTL: h.setting.ttl(), RoundStart: h.now(), Nodes: make([]protocol.Node, 1)}
	s.SetKeys(locktest.DefaultPrefix, lockName)
	s.ID, s.Label, s.LabelKey = fmt.Sprint("A", h.attempts), "A", backend.LabelKey(s.Key)
	s.Sent, s.Round = make([]bool, 1), vote.NewRound(s.Rules, 1, nil)
	h.lease = s
	h.submit(&node.Call{Op: backend.Acquire, Token: &s.Token, TTL: s.TTL, Patient: true})
}

// renew times the open round out, and begins the next.
func (h *holder) renew() {
	s := h.lease
	h.renewals++
	s.ExpireExtend()
	h.submit(&node.Call{Op: backend.Extend, Seq: s.BeginExtend(s.TTL, h.now()), Token: &s.Token, TTL: s.TTL, Patient: true, Renews: true})
}

// end ends the token. The delete is a step of its own, since the pipeline may go on between the two.
func (h *holder) end() {
	switch s := h.lease; {
	case s.Phase != protocol.Held:
		s.Fail()
	case s.IsAlive(h.now().Instant):
		s.BeginRelease()
	default:
		s.End(protocol.RanOut)
		s.KeepUntilExpiry.Store(false) // a validity ends in the same tick as its margin
	}
}

// delete releases or undoes a token that has ended. From then on only the pipeline knows the token.
func (h *holder) delete() {
	s := h.lease
	h.lease = nil
	if s.Phase == protocol.Releasing {
		h.submit(&node.Call{Op: backend.Release, Seq: s.Seq, Token: &s.Token})
	} else if s.ShouldUndo(0) {
		h.submit(&node.Call{Op: backend.Release, Token: &s.Token, Undo: true})
	}
}

func (h *holder) submit(c *node.Call) {
	if a := h.node.Submit(c, h.now()); a != nil {
		h.answer(c, a)
	}
}

// drive takes the pipeline's next step. dialErr is the result of a dial, if the step is one.
func (h *holder) drive(dialErr error) holderOutput {
	step := h.node.Next(h.now())
	output := holderOutput{want: step.Want}
	h.answerAll(step.Cancelled)
	switch step.Want {
	case node.WantDial:
		h.answerAll(h.node.Dialled(dialErr, nil, h.now()))
	case node.WantSend:
		output.calls = h.send(step.Batch)
	case node.WantHangUp:
		h.broken, h.deleted = nil, nil
	case node.WantConfirm: // the address never moves, and a probe takes no time: test/model has the others
		c := h.node.Status(h.now()).Confirmed
		c.AsOf = h.now().Instant
		h.node.Confirm(c, h.now())
		h.answerAll(h.node.LookedUp(nil, h.now()))
	case node.WantNothing, node.WantInquiry:
	}
	return output
}

// send puts a batch in flight. A server runs the calls of a connection in the order of sending, so that order is checked.
func (h *holder) send(b *node.Batch) string {
	h.flights = append(h.flights, b)
	calls := make([]byte, len(b.Calls))
	for i := range b.Calls {
		c := &b.Calls[i]
		calls[i] = h.setting.calls.number(c)
		switch deleted := slices.Contains(h.deleted, c.Token); {
		case deleted && (c.Op == backend.Acquire || c.Op == backend.Extend):
			h.violation = fmt.Sprintf("an %v of %s stands behind its release on one connection", c.Op, c.Token)
		case !deleted && c.Op == backend.Release:
			h.deleted = append(h.deleted, c.Token)
		}
	}
	return string(calls)
}

// read gives the pipeline replies to its oldest batch: all of them, or the first ones and an error.
func (h *holder) read(replies string, err error) {
	b := h.flights[0]
	h.flights, h.broken, h.silent = h.flights[1:], err, false
	for i := range len(replies) {
		b.Replies[i] = h.setting.replies.values[replies[i]]
	}
	results := h.node.Replied(err, h.after(roundTrip))
	for i := range results {
		if r := &results[i]; mayCount(r) && !isChecked(b, r.Answer.Reply) {
			h.violation = fmt.Sprintf("the answer to an %v counts without a closing check behind it", r.Call.Op)
		}
	}
	h.answerAll(results)
}

// mayCount reports whether protocol.State may make a backing of an answer.
func mayCount(r *node.Result) bool {
	a := &r.Answer
	return a.Vote() == vote.Granted || r.Call.Op == backend.Extend && a.Err == nil && (a.Code == backend.Mine || a.Code == backend.Readded)
}

// isChecked reports whether r is a reply of this batch, and the server has answered a closing check behind it.
func isChecked(b *node.Batch, r *backend.Reply) bool {
	behind := false
	for i := range b.Calls {
		if behind && b.Calls[i].Op == backend.Check && b.Replies[i].Code == backend.OK {
			return true
		}
		behind = behind || r == &b.Replies[i]
	}
	return false
}

func (h *holder) answerAll(results []node.Result) {
	for i := range results {
		h.answer(results[i].Call, &results[i].Answer)
	}
}

func (h *holder) answer(c *node.Call, a *node.Answer) {
	s := h.lease
	switch {
	case s == nil || c.Token != &s.Token:
	case c.Op == backend.Acquire:
		if s.RecordVote(0, a) == vote.Won && s.Phase == protocol.Acquiring {
			s.Win(h.now())
		}
	case c.Op == backend.Extend:
		if s.RecordExtend(0, c.Seq, a, h.now()) == protocol.ExtendLost {
			s.End(protocol.Taken)
		}
	}
}
