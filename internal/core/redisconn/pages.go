package redisconn

import (
	"cmp"
	"slices"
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

// readKeys reads a page, and takes a tag off its keys.
func (c *Conn) readKeys(r *backend.Reply, tag string) error {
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
	for i, key := range r.Values {
		r.Values[i] = strings.TrimPrefix(key, tag)
	}
	return nil
}

// searchKeys is how many keys a server looks at for a page of Holds or Seals, which nobody runs often.
const searchKeys = 1000

// lockTypes are the types that a lock can have: a writer's, and that of readers.
var lockTypes = [...]string{"string", "zset"}

// scanned stands for the cursor of a type whose scan is complete.
const scanned = "-"

// holdsCursors returns where the scan of each type goes on. They stand in Call.Value, separated by a comma.
func holdsCursors(k *backend.Call) (cursors [len(lockTypes)]string) {
	cursors[0], cursors[1], _ = strings.Cut(cmp.Or(k.Value, "0,0"), ",")
	return cursors
}

// writeHolds asks for a page of each type.
func (c *Conn) writeHolds(k *backend.Call) {
	for i, cursor := range holdsCursors(k) {
		if cursor != scanned {
			c.command("scan", cursor, "match", globEscape(k.Key)+"*", "count", searchKeys, "type", lockTypes[i])
		}
	}
}

func (c *Conn) readHolds(k *backend.Call, r *backend.Reply) error {
	cursors := holdsCursors(k)
	for i := range cursors {
		if cursors[i] == scanned {
			continue
		}
		var page backend.Reply
		if err := c.readKeys(&page, k.Tag); err != nil {
			return err
		}
		if r.Code != backend.Error {
			r.Code, r.Err = page.Code, page.Err
		}
		cursors[i] = cmp.Or(page.Value, scanned)
		if at := slices.IndexFunc(page.Values, isLockKey); at >= 0 && r.Values == nil {
			r.Values = page.Values[at : at+1]
		}
	}
	if r.Values == nil && cursors != [...]string{scanned, scanned} {
		r.Value = strings.Join(cursors[:], ",")
	}
	return nil
}

func isLockKey(key string) bool { return !strings.HasPrefix(key, backend.OwnKeys) }

// globEscape makes a prefix match itself.
func globEscape(s string) string {
	return strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`, `]`, `\]`).Replace(s)
}
