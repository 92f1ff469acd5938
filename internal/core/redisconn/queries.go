package redisconn

import (
	"strconv"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file reads the answers to two queries that give no vote: a key's type and TTL, and the lists of nodes that
// clients use.

// readTypeAndTTL reads TYPE and PTTL.
func (c *Conn) readTypeAndTTL(r *backend.Reply) error {
	v, err := c.nextReply()
	if err != nil {
		return err
	}
	kind := v.word()
	refused := readRefusal(&v, r)

	v, err = c.nextReply()
	if err != nil || refused {
		return err
	}
	if readRefusal(&v, r) {
		return nil
	}

	if kind == "" || v.kind != ':' {
		return errProtocol
	}
	r.Code = backend.OK
	r.Type = kind
	r.TTL = backend.PTTL(v.num)
	return nil
}

// readLists reads INFO replication and lists.lua.
func (c *Conn) readLists(r *backend.Reply) error {
	v, err := c.nextOfInfo(r)
	if err != nil {
		return err
	}
	refused := readRefusal(&v, r)
	if info := infoText(v.text); !refused {
		readRole(info, r)
	}

	v, err = c.nextReply()
	if err != nil || refused {
		return err
	}
	if readRefusal(&v, r) {
		return nil
	}

	// The answer is the server's time, followed by each list of nodes that clients use, with the time of its last use.
	words := v.words()
	if len(words)%2 == 0 {
		setUnexpected(backend.Lists, r)
		return nil
	}
	r.Code = backend.OK
	r.Values = words[1:]
	r.Time, _ = strconv.ParseInt(words[0], 10, 64)
	return nil
}
