package redisconn

import (
	"strings"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// pageKeys is about how many keys a server looks at for one page. That takes it a fifth
// of a millisecond, in which nobody else is served.
const pageKeys = 250

// anyBucket matches the tag of every bucket.
const anyBucket = "{b*}"

// writeKeys asks for one page of keys.
func (c *Conn) writeKeys(k *backend.Call) {
	cursor, match := k.Value, globEscape(strings.TrimPrefix(k.Key, k.Tag))+"*"
	if k.Tag != "" {
		match = anyBucket + match
	}
	if cursor == "" {
		cursor = "0"
	}
	c.command("scan", cursor, "match", match, "count", pageKeys)
}

func (c *Conn) readKeys(r *backend.Reply) error {
	v, err := c.next(c.net)
	if err != nil || refused(&v, r) {
		return err
	}
	if len(v.list) != 2 {
		return errProtocol
	}
	r.Code, r.Value, r.Values = backend.OK, v.list[0].word(), v.list[1].words()
	if r.Value == "0" {
		r.Value = ""
	}
	return nil
}
