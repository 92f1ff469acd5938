package redisconn

import (
	"cmp"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file lists keys with SCAN, one page for each call. Redis begins and ends a scan with the cursor "0", and package
// backend with "".

// writeKeys appends the SCAN for one page of keys.
func (c *Conn) writeKeys(k *backend.Call) {
	c.command("scan", cmp.Or(k.Value, "0"), "match", k.Match, "count", backend.PageKeys)
}

// readKeys reads one page of keys.
func (c *Conn) readKeys(r *backend.Reply) error {
	v, err := c.nextReply()
	if err != nil {
		return err
	}
	if readRefusal(&v, r) {
		return nil
	}

	// The answer is the next cursor and the keys.
	if len(v.list) != 2 {
		return errProtocol
	}
	r.Code = backend.OK
	r.Value = v.list[0].word()
	r.Values = v.list[1].words()
	if r.Value == "0" {
		r.Value = ""
	}
	return nil
}
