package redisconn

import (
	"bytes"
	"strconv"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file reads the closing check, by which package trust decides whether a batch's replies count. It also reads the
// seal and the quarantine from a script's answer, as in the connection check (hello.go).

// readCheck reads the closing check: DEL if there is a TryKey, MGET, INFO replication, and with Evictions INFO stats.
func (c *Conn) readCheck(k *backend.Call, r *backend.Reply) error {
	keys := 2
	if k.OriginKey != "" {
		keys = 4
	} else if k.TermKey != "" {
		keys = 3
	}

	// The DEL only shows whether the server accepts writes.
	refused := false
	if k.TryKey != "" {
		v, err := c.nextReply()
		if err != nil {
			return err
		}
		refused = readRefusal(&v, r)
	}

	v, err := c.nextReply()
	if err != nil {
		return err
	}
	refused = readFirstRefusal(refused, &v, r)
	if !refused && len(v.list) != keys {
		return errProtocol
	}

	// The next read overwrites these texts. They reach r only once INFO has arrived too.
	var seal, term, origin string
	quarantined := false
	if !refused {
		seal = c.seal.of(v.list[0].text)
		quarantined = len(v.list[1].text) > 0
	}
	if !refused && k.TermKey != "" {
		term = c.term.of(v.list[2].text)
	}
	if !refused && k.OriginKey != "" {
		origin = c.origin.of(v.list[3].text)
	}

	// nextOfInfo reads a denied INFO as empty, so the check then succeeds with Roleless set.
	v, err = c.nextOfInfo(r)
	if err != nil {
		return err
	}
	refused = readFirstRefusal(refused, &v, r)
	if !refused {
		if v.kind != '$' {
			return errProtocol
		}
		r.Code = backend.OK
		r.Seal = seal
		r.Quarantined = quarantined
		r.Term = term
		r.Origin = origin
		role := string(field(v.text, "role"))
		r.Master = role == "master"
		r.Roleless = role == ""
		r.Replid = c.replid.of(field(v.text, "master_replid"))
		r.Replicas = promotable(v.text)
	}

	if !k.Evictions {
		return nil
	}
	v, err = c.nextOfInfo(r)
	if err != nil || refused {
		return err
	}
	if !readRefusal(&v, r) {
		r.Evicted = evicted(v.text)
	}
	return nil
}

// evicted returns evicted_keys from INFO stats, or -1 if it is not shown.
func evicted(stats []byte) int64 {
	n, err := strconv.ParseInt(string(field(stats, "evicted_keys")), 10, 64)
	if err != nil || n < 0 {
		return -1
	}
	return n
}

// field returns the value of the INFO line "name:value", without allocating.
func field(info []byte, name string) []byte {
	for rest := info; len(rest) > 0; {
		line, after, _ := bytes.Cut(rest, []byte{'\n'})
		if len(line) > len(name) && line[len(name)] == ':' && string(line[:len(name)]) == name {
			return bytes.TrimSuffix(line[len(name)+1:], []byte{'\r'})
		}
		rest = after
	}
	return nil
}

// readSealed reads the seal and the quarantine from the answer of seal.lua or look.lua.
func readSealed(v []value, r *backend.Reply) {
	// After the first value come the seal, the quarantine's ms, the term, the origin and, from seal.lua, the change
	// record.
	r.Seal = v[1].word()
	addQuarantine(r, v[2].num)
	r.Term = v[3].word()
	r.Origin = v[4].word()
	if len(v) > 5 {
		r.Change = v[5].word()
	}
}

// addQuarantine adds to r that the quarantine key, or the ledger's copy of it, has millis left by the server's clock.
func addQuarantine(r *backend.Reply, millis int64) {
	if millis <= 0 {
		return
	}

	left := clock.Of(millis, time.Millisecond)
	// The server's clock was set back, which has prolonged the key beyond what the quarantine needs.
	if bound := r.QuarantineBound; bound > 0 && left > bound {
		r.QuarantineExcess = left - bound
		left = bound
	}
	r.Quarantined = true
	r.QuarantineTTL = max(r.QuarantineTTL, left)
}
