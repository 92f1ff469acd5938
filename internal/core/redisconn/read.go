package redisconn

import (
	"bytes"
	"fmt"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file turns the server's answers into replies. The server is not trusted: an answer of an unexpected shape is an
// error, never a vote. The header of each script says what its numbers mean.
//
// A refusal is recorded in the reply, and the call's other answers are still read, or the next call would take them for
// its own. An error that is returned ends the connection.

// read reads the answers to the call k into r. After an error the connection is unusable.
func (c *Conn) read(k *backend.Call, r *backend.Reply) error {
	switch k.Op {
	case backend.Check:
		return c.readCheck(k, r)
	case backend.ReadType:
		return c.readTypeAndTTL(r)
	case backend.Identify:
		return c.readIdentify(k, r)
	case backend.Lists:
		return c.readLists(r)
	case backend.Hello:
		return c.readHello(k, r)
	case backend.Eval:
		return c.readEval(k.Eval, r)
	case backend.Keys:
		return c.readKeys(r)
	}

	// Every other call has a single answer.
	v, err := c.nextReply()
	if err != nil {
		return err
	}
	if readRefusal(&v, r) {
		return nil
	}

	switch shape := shapeOf(k, &v); {
	case k.Op == backend.Try && v.kind == null: // SET XX was accepted, and found no key
		r.Code = backend.OK
	case heedsQueue(k) && v.kind == '+' && string(v.text) == "QUEUED": // another waiter has the turn
		r.Code = backend.Held
		r.Queued = true
	case shape == '+' && (v.kind == '+' || v.kind == null):
		readSet(&v, r)
	case v.kind != shape:
		return errProtocol // the answer may belong to another call
	case shape == ':':
		readCode(k.Op, v.num, r)
	case shape == '$':
		r.Code = backend.OK
		r.Value = v.word()
	default:
		c.readList(k, &v, r)
	}
	return nil
}

// shapeOf returns the RESP type that is expected of v, the single answer to a call.
func shapeOf(k *backend.Call, v *value) byte {
	switch k.Op {
	case backend.Acquire:
		switch {
		case isPlainAcquire(k):
			return '+' // or null
		case k.Shared:
			return ':'
		case k.FenceKey != "" || k.From != "":
			return '*'
		case k.Locks() > 1 && v.kind == '*':
			return '*' // some of the locks are not free
		}
	case backend.Release:
		if k.Locks() > 1 {
			return '*'
		}
	case backend.Extend, backend.Seal, backend.Ticket, backend.Register, backend.Read:
		return '*'
	case backend.Members:
		return '$'
	case backend.Try:
		return '+'
	}
	return ':'
}

// readRefusal reports whether v is an error reply, and if so records it in r.
func readRefusal(v *value, r *backend.Reply) bool {
	err := v.refusal()
	if err != nil {
		r.Code = backend.Error
		r.Err = err
	}
	if isNoScript(v) {
		r.NoScript = true
	}
	return err != nil
}

// readFirstRefusal is readRefusal for a call with several answers, and reports whether any of them so far was an error.
// If an earlier one was, as wasRefused says, r keeps that error.
func readFirstRefusal(wasRefused bool, v *value, r *backend.Reply) bool {
	if wasRefused {
		return true
	}
	return readRefusal(v, r)
}

// isNoScript reports whether v is a NOSCRIPT error.
func isNoScript(v *value) bool { return v.kind == '-' && bytes.HasPrefix(v.text, []byte("NOSCRIPT")) }

// setUnexpected records in r that the answer is one that no version of the script returns.
func setUnexpected(op backend.Op, r *backend.Reply) {
	r.Code = backend.Error
	r.Err = fmt.Errorf("unexpected reply to %v", op)
}

// readSet reads the answer to SET NX. Only +OK counts as success, and only this command may report Held by a null.
func readSet(v *value, r *backend.Reply) {
	switch {
	case v.kind == null:
		r.Code = backend.Held
	case string(v.text) == "OK":
		r.Code = backend.OK
	default:
		r.Code = backend.Error
		r.Err = fmt.Errorf("SET answered %.40q instead of OK", v.text)
	}
}

// readCode reads an answer that is a single integer.
func readCode(op backend.Op, v int64, r *backend.Reply) {
	switch {
	case op == backend.Acquire && (v == 0 || v == 1):
		r.Code = [...]backend.Code{backend.Held, backend.OK}[v]
	case op == backend.Release && (v == 0 || v == 1):
		r.Code = [...]backend.Code{backend.Gone, backend.Deleted}[v]
	case op == backend.Raise && v >= 0 && v <= 2:
		r.Code = [...]backend.Code{backend.Other, backend.Mine, backend.Ahead}[v]
	case op == backend.Leave, op == backend.Yield, op == backend.Notify, op == backend.Claim, op == backend.Kill:
		r.Code = backend.OK
	default:
		setUnexpected(op, r)
	}
}

// readList reads an answer that is an array.
func (c *Conn) readList(k *backend.Call, v *value, r *backend.Reply) {
	nums, ok := v.ints(c.nums[:0])
	c.nums = nums[:0] // keeps the buffer for the next call

	switch {
	case k.Op == backend.Register:
		readQueuePosition(v.list, r)
	case k.Op == backend.Read && k.TokensOnly:
		readTokens(v.list, k.Locks(), r)
	case k.Op == backend.Read:
		readSeen(v, k.Locks(), backend.Reply{Code: backend.OK}, r)
	case k.Op == backend.Acquire && !ok && k.Locks() > 1:
		readBlocked(v.list, k.Locks(), r)
	case k.Op == backend.Acquire && ok:
		readFenced(nums, r)
	case k.Op == backend.Release && len(v.list) == k.Locks():
		readFreed(v.list, r)
	case k.Op == backend.Extend && ok:
		readExtended(nums, r)
	case k.Op == backend.Seal && len(v.list) == 6:
		*r = backend.Reply{Code: backend.Other}
		if v.list[0].num == 1 {
			r.Code = backend.OK
		}
		readSealed(v.list, r)
	case k.Op == backend.Ticket:
		readTicket(v.list, r)
	}

	// The readers above leave r unchanged if the answer has another shape.
	if r.Code == backend.None {
		setUnexpected(k.Op, r)
	}
}

// readFenced reads the answer to an Acquire with a fencing token or a ticket. Like the next two functions, it
// leaves r unchanged if the answer has an unexpected shape.
func readFenced(v []int64, r *backend.Reply) {
	switch {
	case len(v) == 2 && v[0] == 0:
		*r = backend.Reply{Code: backend.Held, Time: v[1]}
	case len(v) == 3 && v[0] == 1 && v[2] >= 0 && v[2] < 1<<53: // Lua's numbers are exact only below 2^53
		*r = backend.Reply{Code: backend.OK, Time: v[1], Fence: v[2]}
	}
}

// readExtended reads extend.lua. Only the code 3, a missed deadline, comes with the server's time.
func readExtended(v []int64, r *backend.Reply) {
	switch {
	case len(v) == 2 && v[0] == 3:
		*r = backend.Reply{Code: backend.Stale, Time: v[1]}
	case len(v) == 1 && v[0] >= 0 && v[0] <= 4 && v[0] != 3:
		*r = backend.Reply{Code: [...]backend.Code{backend.Other, backend.Mine, backend.Readded, backend.Stale, backend.Broken}[v[0]]}
	}
}

func readTicket(v []value, r *backend.Reply) {
	if len(v) == 2 && v[0].kind == ':' && v[0].num >= 0 && v[0].num <= 4 {
		*r = backend.Reply{Code: [...]backend.Code{backend.Mine, backend.Held, backend.Other, backend.Gone, backend.Broken}[v[0].num], Value: v[1].word()}
	}
}
