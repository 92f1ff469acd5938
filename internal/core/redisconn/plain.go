package redisconn

import (
	"errors"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file frees locks without a script, on servers that have a command which compares and
// deletes (deletes.lua asks for it). A plain release deletes, and looks whether anybody waits.
// Where somebody does, or the server refuses a command, the script runs behind it in the same
// call: it wakes who is next, and has the last word.

// What deletes.lua answers.
const (
	delIfEq = "delifeq" // of Valkey
	delEx   = "delex"   // of Redis
)

// crowded is how many releases in a row have to wake nobody before plain ones are tried
// again: where somebody waits they cost a round trip more than the script.
const crowded = 100

// errLeft is a plain release that the script has to finish.
var errLeft = errors.New("redlock: the script has to finish this release")

// planPlain says which releases of a batch go out plainly. Not where another call for the name
// stands behind one: that would come before the script, and before who waits for the name.
func (c *Conn) planPlain(calls []backend.Call) {
	c.plain = c.plain[:0]
	able := c.deletes != "" && c.crowd == 0
	for i := range calls {
		c.plain = append(c.plain, able && isPlain(&calls[i]) && !sharesName(calls[i+1:], &calls[i]))
	}
}

// isPlain says whether a call deletes one lock and nothing else.
func isPlain(k *backend.Call) bool {
	return k.Op == backend.Release && k.LabelKey == "" && k.KeepFor == 0 && len(k.Also) == 0 && !k.Shared
}

func (c *Conn) writePlain(k *backend.Call) {
	if c.deletes == delEx {
		c.command(delEx, k.Key, "ifeq", k.Token)
	} else {
		c.command(delIfEq, k.Key, k.Token)
	}
	switch {
	case k.WakeKey == "":
	case k.QueueKey == "":
		c.command("exists", k.WakeKey)
	default:
		c.command("exists", k.WakeKey, k.QueueKey, k.EndsKey)
	}
}

func (c *Conn) readPlain(k *backend.Call, r *backend.Reply) error {
	v, err := c.next(c.net)
	if err != nil {
		return err
	}
	r.Code, r.Err = backend.Error, errLeft
	if v.kind == ':' {
		r.Code, r.Err = [...]backend.Code{backend.Gone, backend.Deleted}[v.num&1], nil
	}
	if k.WakeKey == "" {
		return nil
	}
	if v, err = c.next(c.net); err == nil && (v.kind != ':' || v.num != 0) {
		r.Err = errLeft
	}
	return err
}

// count keeps in mind whether releases meet those who wait.
func (c *Conn) count(r *backend.Reply) {
	switch {
	case r.Woken || r.Err == errLeft: //nolint:errorlint // the very one
		c.crowd = crowded
	case c.crowd > 0:
		c.crowd--
	}
}
