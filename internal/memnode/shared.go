package memnode

import (
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file models the scripts of shared locks: shared.lua and the scripts that use it.

// shared is the kind of a key that holds readers, and reader is the prefix of each reader's member.
const (
	shared = backend.Readers
	reader = "shared:"
)

// kind models kind in shared.lua. It removes expired readers, and returns the type of the key.
func (n *Node) kind(key string) (string, error) {
	what := n.probe(&backend.Call{Key: key}).Type
	all, _ := n.zrange(key)
	if what != "zset" || !strings.HasPrefix(all[0].name, reader) {
		return what, nil
	}
	for ; len(all) > 0; all, _ = n.zrange(key) {
		if all[0].score >= n.millis() {
			return shared, nil
		}
		if err := n.zrem(key, all[0].name); err != nil {
			return "", err
		}
	}
	return "none", nil
}

// read models read in shared.lua, which adds or extends a reader.
func (n *Node) read(c *backend.Call, till, ms int64) error {
	return n.zaddFor(c.Key, reader+c.Token, till, ms)
}

// acquireShared models acquire_shared.lua.
func (n *Node) acquireShared(c *backend.Call) backend.Reply {
	what, err := n.kind(c.Key)
	if err != nil {
		return refused(err)
	}
	if _, reads := n.score(c.Key, reader+c.Token); reads && what == shared { //mutant:LateReader false
		return backend.Reply{Code: backend.OK}
	}
	_, claimed := n.get(c.ClaimKey)
	if what != "none" && what != shared || claimed {
		return backend.Reply{Code: backend.Held}
	}
	ms := c.TTL.Milliseconds()
	if err := n.read(c, n.millis()+ms, ms); err != nil {
		return refused(err)
	}
	return backend.Reply{Code: backend.OK}
}

// extendShared models extend_shared.lua.
func (n *Node) extendShared(c *backend.Call) backend.Reply {
	if c.NotAfter > 0 && n.micros > c.NotAfter {
		return backend.Reply{Code: backend.Stale, Time: n.micros}
	}
	what, err := n.kind(c.Key)
	switch {
	case err != nil:
		return refused(err)
	case what != "none" && what != shared:
		return backend.Reply{Code: backend.Other}
	}
	code, ms := backend.Mine, c.TTL.Milliseconds()
	had, ok := n.score(c.Key, reader+c.Token)
	if !ok {
		switch mark, marked, err := n.getString(c.MarkKey); {
		case err != nil:
			return refused(err)
		case marked && mark == c.Token:
			return backend.Reply{Code: backend.Broken}
		}
		code = backend.Readded
	}
	if err := n.read(c, max(n.millis()+ms, had), ms); err != nil {
		return refused(err)
	}
	return backend.Reply{Code: code}
}

// releaseShared models release_shared.lua.
func (n *Node) releaseShared(c *backend.Call) backend.Reply {
	what, err := n.kind(c.Key)
	if err != nil {
		return refused(err)
	}
	r, keep := backend.Reply{Code: backend.Gone}, c.KeepFor.Milliseconds()
	all, _ := n.zrange(c.Key)
	if _, ok := n.score(c.Key, reader+c.Token); ok && what == shared {
		r.Code = backend.Deleted
		if keep == 0 {
			err = n.zrem(c.Key, reader+c.Token)
		} else if err = n.read(c, n.millis()+keep, keep); err == nil && len(all) == 1 {
			err = n.expire(c.Key, keep)
		}
		if err != nil {
			return refused(err)
		}
	}
	if _, held := n.get(c.Key); keep == 0 && c.WakeKey != "" && !held {
		r.Woken = n.tell(c)
	}
	return r
}

// breakShared models the part of break.lua that handles readers.
func (n *Node) breakShared(c *backend.Call) backend.Reply {
	r := backend.Reply{Code: backend.Gone}
	if _, ok := n.score(c.Key, reader+c.Token); ok {
		r.Code = backend.Deleted
	}
	if err := n.zrem(c.Key, reader+c.Token); err != nil {
		return refused(err)
	}
	return r
}

// readers returns the sorted tokens of a lock's current readers, as inspect.lua does.
func (n *Node) readers(key string) (tokens []string) {
	all, _ := n.zrange(key)
	for _, w := range all {
		if token, ok := strings.CutPrefix(w.name, reader); ok && w.score >= n.millis() && len(tokens) < 1000 {
			tokens = append(tokens, token)
		}
	}
	slices.Sort(tokens)
	return tokens
}

// claim models claim.lua.
func (n *Node) claim(c *backend.Call) backend.Reply {
	if c.TTL > 0 {
		if err := n.set(c.ClaimKey, c.Token, c.TTL.Milliseconds()); err != nil {
			return refused(err)
		}
		return backend.Reply{Code: backend.OK}
	}
	switch who, exists, err := n.getString(c.ClaimKey); {
	case err != nil:
		return refused(err)
	case exists && who == c.Token:
		if err := n.del(c.ClaimKey); err != nil {
			return refused(err)
		}
	}
	return backend.Reply{Code: backend.OK}
}

// Readers returns the sorted tokens of a lock's current readers, and the time until the last of them expires.
func (n *Node) Readers(key string) (tokens []string, ttl time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.tick()
	return n.readers(key), pttlOf(n.pttl(key))
}
