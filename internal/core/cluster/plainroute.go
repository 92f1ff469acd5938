package cluster

import (
	"strings"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file brings a request for a plain key to the master that has the key.

// routePlain sends r until a master has run it, or no other try can help. It sets r.err only for a missing right.
func (o *Owners) routePlain(r *plainRequest) {
	slot := slotOf(r.eval.Keys[0])
	addr := ""
	if view := o.lastView(); view != nil {
		addr = view.masterOf(slot)
	}

	resumed := false
	hasLookedUp := false
	for range plainTries {
		reply := o.sendPlain(r, addr, resumed)
		if reply.Code == backend.OK {
			r.result = reply.Result
			return
		}

		var words []string
		if reply.Err != nil {
			words = strings.Fields(reply.Err.Error())
		}
		isRedirect := func(word string) bool { return len(words) == 3 && words[0] == word }
		isMigrating := isRedirect("ASK") || len(words) > 0 && words[0] == "TRYAGAIN"

		switch {
		case reply.NoScript:
			resumed = true
		case isMigrating && len(r.eval.Keys) > 1: // a slot that is on its way serves only one key at a time
			r.eval.Keys = r.eval.Keys[:1]
		case isRedirect("ASK"), isRedirect("MOVED"):
			r.eval.Asking = words[0] == "ASK"
			addr, _ = nodeAddr(words[2], addr, false)
		case reply.Err != nil && diag.KindOf(diag.Explain(reply.Err)).Has(diag.NoRight):
			r.err = reply.Err
			return
		case hasLookedUp || r.isLate():
			return
		default: // the connection was an old one, or the master has been replaced
			view, err := o.freshView(o.ctx)
			if err != nil {
				return
			}
			hasLookedUp = true
			r.eval.Asking = false
			addr = view.masterOf(slot)
		}
	}
}

// sendPlain sends r to the member at addr, unless it is late by then. Without an answer it returns the zero Reply.
func (o *Owners) sendPlain(r *plainRequest, addr string, resumed bool) backend.Reply {
	if addr == "" {
		return backend.Reply{}
	}
	m := o.retain(addr)
	defer o.release(m)
	m.plainAsked.CompareAndSwap(nil, &r.began)

	// A silent link is used all the same. A delete then follows the write that waits in the buffer of a hung server.
	l := m.link.Load()
	if l == nil || l.watchdog.Silence() == nil {
		var err error
		l, _, err = m.connect(o.ctx)
		if err != nil {
			return backend.Reply{}
		}
	}
	if r.isLate() {
		return backend.Reply{}
	}

	call := r.eval.Call("")
	call.Resumed = resumed
	replies, err := l.await(l.send([]backend.Call{call}), o.ctx.Done())
	if err != nil {
		return backend.Reply{}
	}

	m.plainAsked.Store(nil)
	return replies[0]
}
