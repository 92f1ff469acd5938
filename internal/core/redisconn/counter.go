package redisconn

import (
	"errors"
	"strconv"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file reads the answers to an Acquire that creates the fencing counter (Call.Fresh), or checks that it is
// unchanged (Call.Known). Such an Acquire uses three plain commands, because on a server that was idle a script costs
// many times as much as a SET.

// errCounterMismatch means that the lock was set, but the script must choose the fencing token: the counter is not as
// expected, or the proposal is too far from the server's clock.
var errCounterMismatch = errors.New("redlock: the fencing counter does not have the expected value")

func (c *Conn) readScriptless(k *backend.Call, r *backend.Reply) error {
	var replies [3]value // the answers for the lock, the counter and TIME
	matches := false
	for i := range replies {
		var err error
		if replies[i], err = c.next(c.net); err != nil {
			return err
		}
		switch {
		case i == 1 && k.Known > 0: // parse now, as the next read invalidates the text; the script rejects a bad counter
			last, err := strconv.ParseInt(string(replies[i].text), 10, 64)
			matches = replies[i].kind == '$' && err == nil && last == k.Known
		case replies[i].kind == '-' && r.Code == backend.None:
			readRefusal(&replies[i], r)
		}
	}
	if r.Code == backend.Error {
		return nil
	}
	lock, counter := replies[0].kind, replies[1].kind
	if lock != '+' && lock != null || k.Fresh && counter != '+' && counter != null || len(replies[2].list) != 2 {
		return errProtocol
	}
	r.Time = timeOf(&replies[2])
	switch {
	case lock == null:
		r.Code = backend.Held
	case matches:
		r.Code, r.Fence = backend.OK, k.Known
	case k.Fresh && counter == '+' && k.Fence >= r.Time && k.Fence <= r.Time+backend.FenceReach.Microseconds():
		r.Code, r.Fence = backend.OK, k.Fence
	default:
		r.Code, r.Err, r.Unfinished = backend.Error, errCounterMismatch, backend.NeedsScript
	}
	return nil
}

// timeOf returns the answer to TIME in µs, or 0 if it is malformed.
func timeOf(v *value) int64 {
	if len(v.list) != 2 {
		return 0
	}
	sec, _ := strconv.ParseInt(v.list[0].word(), 10, 64)
	micro, _ := strconv.ParseInt(v.list[1].word(), 10, 64)
	return sec*1_000_000 + micro
}
