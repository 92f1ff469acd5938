package redisconn

import (
	"errors"
	"strconv"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file reads an Acquire that makes the name's counter, or looks whether it is still what it
// was. It takes three plain commands: on a server that was idle a script costs many times what a
// SET does.

// errCounted is an Acquire whose lock stands, and whose number the script has to find: there
// is another counter than was expected, or the proposal is not near the server's clock.
var errCounted = errors.New("redlock: the fencing counter does not have the expected value")

func (c *Conn) readScriptless(k *backend.Call, r *backend.Reply) error {
	var said [3]value // of the lock, the counter and TIME
	stands := false
	for i := range said {
		var err error
		if said[i], err = c.next(c.net); err != nil {
			return err
		}
		switch {
		case i == 1 && k.Known > 0: // its text is gone with the next; what is no counter is for the script to refuse
			last, err := strconv.ParseInt(string(said[i].text), 10, 64)
			stands = said[i].kind == '$' && err == nil && last == k.Known
		case said[i].kind == '-' && r.Code == backend.None:
			refused(&said[i], r)
		}
	}
	if r.Code == backend.Error {
		return nil
	}
	lock, counter := said[0].kind, said[1].kind
	if lock != '+' && lock != null || k.Fresh && counter != '+' && counter != null || len(said[2].list) != 2 {
		return errProtocol
	}
	r.Time = timeOf(&said[2])
	switch {
	case lock == null:
		r.Code = backend.Held
	case stands:
		r.Code, r.Fence = backend.OK, k.Known
	case k.Fresh && counter == '+' && k.Fence >= r.Time && k.Fence <= r.Time+backend.FenceReach.Microseconds():
		r.Code, r.Fence = backend.OK, k.Fence
	default:
		r.Code, r.Err, r.Unfinished = backend.Error, errCounted, backend.NeedsScript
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
