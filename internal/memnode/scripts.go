package memnode

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file models the basic scripts, command by command. As on a server, a refused command ends the script, and the
// earlier writes remain.

// acquire models SET NX PX, or acquire.lua if the call has a label, is in turn or is repeated. SET checks NX last.
func (n *Node) acquire(c *backend.Call) backend.Reply {
	if (c.InTurn || c.Shared) && c.From == "" {
		switch queued, err := n.isQueued(c); {
		case err != nil:
			return refused(err)
		case queued:
			return backend.Reply{Code: backend.Held, Queued: true}
		}
	}
	if c.Shared {
		return n.acquireShared(c)
	}
	if len(c.Also) > 0 {
		return n.acquireAll(c)
	}
	if c.From != "" {
		return n.takeTicket(c)
	}
	if c.FenceKey != "" {
		return n.acquireFenced(c)
	}
	ms := c.TTL.Milliseconds()
	if err := n.writable(ms); err != nil {
		return refused(err)
	}
	if (c.Repeated || c.InTurn || c.LabelKey != "") && n.hasToken(c.Key, c.Token) {
		return backend.Reply{Code: backend.OK}
	}
	if _, held := n.get(c.Key); held {
		return backend.Reply{Code: backend.Held}
	}
	n.data[c.Key] = entry{value: c.Token, expiresAt: n.millis() + ms}
	if c.LabelKey != "" {
		n.data[c.LabelKey] = entry{value: c.Label, expiresAt: n.millis() + ms}
	}
	return backend.Reply{Code: backend.OK}
}

// writable returns the error with which SET with PX ms would be refused regardless of the key, or nil.
func (n *Node) writable(ms int64) error {
	switch {
	case n.replica:
		return errReadOnly
	case ms <= 0:
		return errExpire
	}
	return nil
}

// set models SET PX.
func (n *Node) set(key, value string, ms int64) error {
	if err := n.writable(ms); err != nil {
		return err
	}
	n.data[key] = entry{value: value, expiresAt: n.millis() + ms}
	return nil
}

// expire models PEXPIRE, which deletes the key if ms is not positive.
func (n *Node) expire(key string, ms int64) error {
	if n.replica {
		return errReadOnly
	}
	e, ok := n.get(key)
	switch {
	case !ok:
	case ms <= 0:
		delete(n.data, key)
	default:
		e.expiresAt = n.millis() + ms
		n.data[key] = e
	}
	return nil
}

// del models DEL.
func (n *Node) del(keys ...string) error {
	if n.replica {
		return errReadOnly
	}
	for _, key := range keys {
		delete(n.data, key)
	}
	return nil
}

// getString models GET.
func (n *Node) getString(key string) (value string, ok bool, err error) {
	e, ok := n.get(key)
	if e.other != "" || e.set != nil {
		return "", false, errWrongType
	}
	return e.value, ok, nil
}

// hasToken reports whether the value at key is token.
func (n *Node) hasToken(key, token string) bool {
	holder, held, _ := n.getString(key)
	return held && holder == token
}

// extend models extend.lua.
func (n *Node) extend(c *backend.Call) backend.Reply {
	if c.Shared {
		return n.extendShared(c)
	}
	if len(c.Also) > 0 {
		return n.extendAll(c)
	}
	if c.NotAfter > 0 && n.micros > c.NotAfter {
		return backend.Reply{Code: backend.Stale, Time: n.micros}
	}
	code, err := n.extendKey(c)
	if err != nil {
		return refused(err)
	}
	if c.LabelKey != "" && (code == backend.Mine || code == backend.Readded) {
		ms := max(c.TTL.Milliseconds(), n.pttl(c.Key))
		if err := n.set(c.LabelKey, c.Label, ms); err != nil {
			return refused(err)
		}
	}
	return backend.Reply{Code: code}
}

// extendKey models what extend.lua does to the lock's own key.
func (n *Node) extendKey(c *backend.Call) (backend.Code, error) {
	ms := c.TTL.Milliseconds()
	holder, held, err := n.getString(c.Key)
	switch {
	case err != nil: // a key of another type, perhaps a set of readers
		return backend.Other, nil //nolint:nilerr // which is an answer
	case held && holder != c.Token:
		return backend.Other, nil
	case held && n.pttl(c.Key) < ms:
		return backend.Mine, n.expire(c.Key, ms)
	case held:
		return backend.Mine, nil
	}
	mark, marked, err := n.getString(c.MarkKey)
	switch {
	case err != nil:
		return backend.Error, err
	case marked && mark == c.Token, c.MarkKey == c.Key:
		return backend.Broken, nil
	}
	return backend.Readded, n.set(c.Key, c.Token, ms)
}

// release models release.lua.
func (n *Node) release(c *backend.Call) backend.Reply {
	if c.Shared {
		return n.releaseShared(c)
	}
	if len(c.Also) > 0 {
		return n.releaseAll(c)
	}
	r := backend.Reply{Code: backend.Gone}
	holder, held, err := n.getString(c.Key)
	if err == nil && held && holder == c.Token {
		if err := n.free(c); err != nil {
			return refused(err)
		}
		r.Code = backend.Deleted
	}
	if c.KeepFor == 0 && c.WakeKey != "" {
		r.Woken = n.tell(c)
	}
	return r
}

// free deletes a lock, its label and its crash marker, or sets their TTL to c.KeepFor if that is not 0.
func (n *Node) free(c *backend.Call) error {
	keys := []string{c.Key}
	if c.LabelKey != "" {
		keys = append(keys, c.LabelKey)
	}
	if c.MarkerKey != "" {
		keys = append(keys, c.MarkerKey)
	}
	keep := c.KeepFor.Milliseconds()
	for _, key := range keys {
		var err error
		if keep == 0 {
			err = n.del(key)
		} else {
			err = n.expire(key, keep)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// inspect models inspect.lua.
func (n *Node) inspect(c *backend.Call) backend.Reply {
	_, _ = n.kind(c.Key) // removes expired readers; a node that refuses writes reports the key as it is
	r := n.probe(c)
	if r.Type == "string" {
		r.Value, _, _ = n.getString(c.Key)
		r.Label, _, _ = n.getString(c.LabelKey) // a key of another type is no label
	}
	if c.QueueKey != "" {
		n.inspectQueue(c, &r)
	}
	if c.WakeKey != "" {
		r.Waiting = n.waitingAt(c.WakeKey)
	}
	if r.Type == "zset" {
		r.Values = n.readers(c.Key)
	}
	return r
}

// breakLock models break.lua.
func (n *Node) breakLock(c *backend.Call) backend.Reply {
	if err := n.set(c.MarkKey, c.Token, c.TTL.Milliseconds()); err != nil {
		return refused(err)
	}
	switch what, err := n.kind(c.Key); {
	case err != nil:
		return refused(err)
	case what == shared:
		return n.breakShared(c)
	}
	holder, held, err := n.getString(c.Key)
	switch {
	case err != nil:
		return backend.Reply{Code: backend.Other}
	case !held:
		return backend.Reply{Code: backend.Gone}
	case holder != c.Token:
		return backend.Reply{Code: backend.Other, Value: holder}
	}
	if err := n.del(c.Key, c.LabelKey); err != nil {
		return refused(err)
	}
	return backend.Reply{Code: backend.Deleted}
}

// seal models seal.lua.
func (n *Node) seal(c *backend.Call) backend.Reply {
	sealValue, _, err := n.getString(c.SealKey)
	if err != nil {
		return refused(err)
	}
	term, _, err := n.getString(c.TermKey)
	if err != nil {
		return refused(err)
	}
	record, _, err := n.getString(c.ChangeKey)
	if err != nil {
		return refused(err)
	}
	origin, _, err := n.getString(c.OriginKey)
	if err != nil {
		return refused(err)
	}
	r := backend.Reply{Code: backend.Other, Change: record, Origin: origin}
	writes := sealValue == c.Expect && record == c.ExpectChange
	if writes && n.replica && c.Value+c.Change != "" {
		return refused(errReadOnly)
	}
	if writes && c.Change != "" {
		r.Code, r.Change = backend.OK, c.Change
		n.data[c.ChangeKey] = entry{value: c.Change}
	}
	if writes && c.Value != "" {
		sealValue, r.Code = c.Value, backend.OK
		n.data[c.SealKey] = entry{value: c.Value}
		n.quarantine(c)
		if c.OriginKey != "" && c.Origin != "" {
			r.Origin = c.Origin
			n.data[c.OriginKey] = entry{value: c.Origin}
		}
		if c.TermKey != "" && c.Term != "" {
			term = c.Term
			n.data[c.TermKey] = entry{value: term}
		}
	}
	n.fillSeal(c, sealValue, &r)
	r.Term = term
	return r
}

// quarantine starts or shortens the quarantine that accompanies a new seal.
func (n *Node) quarantine(c *backend.Call) {
	switch ms, left := c.TTL.Milliseconds(), n.pttl(c.QuarantineKey); {
	case c.Shortens && ms == 0:
		delete(n.data, c.QuarantineKey)
	case c.Shortens && left > ms, !c.Shortens && ms > 0 && left < ms:
		n.data[c.QuarantineKey] = entry{value: "1", expiresAt: n.millis() + ms}
	}
}

// fillSeal sets the seal and the remaining quarantine in r. As in seal.lua, a quarantine key without a TTL does not count.
func (n *Node) fillSeal(c *backend.Call, sealValue string, r *backend.Reply) {
	left := max(0, n.pttl(c.QuarantineKey))
	r.Seal, r.Quarantined, r.QuarantineTTL = sealValue, left > 0, clock.Of(left, time.Millisecond)
}
