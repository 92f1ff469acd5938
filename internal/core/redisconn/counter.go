package redisconn

import (
	"errors"
	"strconv"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file reads an Acquire that makes the name's counter, or looks whether it is still what it
// was. It takes three plain commands: on a server that was idle a script costs many times what a
// SET does.

// errCounterMismatch is an Acquire whose lock stands, and whose number the script has to find: there
// is another counter than was expected, or the proposal is not near the server's clock.
var errCounterMismatch = errors.New("redlock: the fencing counter does not have the expected value")

func (c *Conn) readScriptless(k *backend.Call, r *backend.Reply) error {
	var replies [3]value // of the lock, the counter and TIME
	matches := false
	for i := range replies {
		var err error
		if replies[i], err = c.next(c.net); err != nil {
			return err
		}
		switch {
		case i == 1 && k.Known > 0: // its text is gone with the next; what is no counter is for the script to refuse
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

// timeOf reads TIME, in µs.
func timeOf(v *value) int64 {
	if len(v.list) != 2 {
		return 0
	}
	sec, _ := strconv.ParseInt(v.list[0].word(), 10, 64)
	micro, _ := strconv.ParseInt(v.list[1].word(), 10, 64)
	return sec*1_000_000 + micro
}
