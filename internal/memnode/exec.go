package memnode

import (
	"errors"
	"io"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// The error texts of Redis 7.0.
var (
	errWrongType  = errors.New("WRONGTYPE Operation against a key holding the wrong kind of value")
	errReadOnly   = errors.New("READONLY You can't write against a read only replica.") //nolint:revive,staticcheck // as it says it
	errNoReplicas = errors.New("NOREPLICAS Not enough good replicas to write.")         //nolint:revive,staticcheck // as it says it
	errNoScript   = errors.New("NOSCRIPT No matching script. Please use EVAL.")         //nolint:revive,staticcheck // as it says it
	errExpire     = errors.New("ERR invalid expire time in 'set' command")
)

// Exec executes calls at once and in order, as the server does when it reads them from the session's connection. It
// returns io.EOF if that connection is closed. Exec is for simulators that drive a node from one goroutine and model
// delays themselves, so Hang, Delay and LoseReplies do not affect it. The connections of Dialer run the same code.
func (n *Node) Exec(s *Session, calls []backend.Call, replies []backend.Reply) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.exec(s, calls, replies)
}

func (n *Node) exec(s *Session, calls []backend.Call, replies []backend.Reply) error {
	if s.dead {
		return io.EOF
	}
	for i := range calls {
		n.commands++
		n.tick()
		if err := n.refusal(calls[i].Op); err != nil {
			replies[i] = refused(err)
			continue
		}
		if n.checkNoScript(&calls[i]) {
			replies[i] = backend.Reply{Code: backend.Error, Err: errNoScript, NoScript: true}
			continue
		}
		if n.lacksReplicas && isPlainWrite(&calls[i]) {
			replies[i] = refused(errNoReplicas)
			continue
		}
		replies[i] = n.call(s, &calls[i])
	}
	return nil
}

func (n *Node) refusal(op backend.Op) error {
	if n.refuseAll != nil {
		return n.refuseAll
	}
	return n.refuse[op]
}

func refused(err error) backend.Reply { return backend.Reply{Code: backend.Error, Err: err} }

// okOrError returns the reply to a call that has no result.
func okOrError(err error) backend.Reply {
	if err != nil {
		return refused(err)
	}
	return backend.Reply{Code: backend.OK}
}

// call executes one call.
func (n *Node) call(s *Session, c *backend.Call) backend.Reply {
	switch c.Op {
	case backend.Acquire:
		return n.acquire(c)
	case backend.Extend:
		return n.extend(c)
	case backend.Release:
		return n.release(c)
	case backend.Try:
		return okOrError(n.writable(1))
	case backend.Probe:
		return n.probe(c)
	case backend.Peek:
		return n.peek(c)
	case backend.Inspect:
		return n.inspect(c)
	case backend.Break:
		return n.breakLock(c)
	case backend.Check:
		return n.check(c)
	case backend.Identify:
		return n.identify(c)
	case backend.Hello:
		return n.hello(s, c)
	case backend.Seal:
		return n.seal(c)
	case backend.Kill:
		n.kill(s, c)
		return backend.Reply{Code: backend.OK}
	case backend.Keys:
		return n.keys(c)
	case backend.Register:
		return n.register(c)
	case backend.Yield:
		return okOrError(n.yield(c))
	case backend.Notify:
		return okOrError(n.notify(c))
	case backend.Read:
		return n.readAll(c)
	case backend.Raise:
		return n.raise(c)
	case backend.Leave:
		return okOrError(n.leave(c))
	case backend.Claim:
		return n.claim(c)
	case backend.Record:
		return n.record(c)
	case backend.Ticket:
		return n.ticket(c)
	case backend.Lists:
		return n.lists(c)
	case backend.Rights:
		return backend.Reply{Code: backend.OK} // the node has no ACL
	}
	return refused(errors.New("ERR unknown command"))
}

// probe models TYPE and PTTL.
func (n *Node) probe(c *backend.Call) backend.Reply {
	kind := "string"
	switch e, ok := n.get(c.Key); {
	case !ok:
		kind = "none"
	case e.other != "":
		kind = e.other
	case e.set != nil:
		kind = "zset"
	}
	return backend.Reply{Code: backend.OK, Type: kind, TTL: pttlOf(n.pttl(c.Key))}
}

// check models MGET, which treats a key of another type as missing, and INFO replication.
func (n *Node) check(c *backend.Call) backend.Reply {
	seal, _, _ := n.getString(c.SealKey)
	quarantine, _, _ := n.getString(c.QuarantineKey)
	term, _, _ := n.getString(c.TermKey)
	origin, _, _ := n.getString(c.OriginKey)
	r := backend.Reply{Code: backend.OK, Seal: seal, Quarantined: quarantine != "", Master: !n.replica, Replid: n.replid, Term: term, Origin: origin}
	if c.Evictions {
		r.Evicted = n.evicted
	}
	return r
}

// hello models the check of a new connection.
func (n *Node) hello(s *Session, c *backend.Call) backend.Reply {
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
	r := backend.Reply{Code: backend.OK, Master: !n.replica, Replid: n.replid, Former: n.former, Term: term, Origin: origin, Change: record, Evicted: n.evicted}
	n.fillSeal(c, sealValue, &r)
	r.Facts = &backend.Facts{
		ClientID: s.id, Addr: s.addr, RunID: n.runID, Version: "7.0.15", Mode: "standalone",
		Time: n.micros, MaxMemory: n.maxMemory, Policy: n.policy,
		AOF:         !n.snapshots, // Kill and Start lose nothing
		MinReplicas: -1, UptimeSecond: int64(n.now().Sub(n.startedAt).Seconds()), Promoted: n.promoted, Replicas: len(n.replicaAddrs),
	}
	if n.hasMinReplicas {
		r.Facts.Version, r.Facts.MinReplicas = "6.2.6", 0
	}
	return r
}

// kill models CLIENT KILL, which spares the calling connection. If the call has no Addr, as with servers that do not
// report addresses, the ID alone selects the client.
func (n *Node) kill(s *Session, c *backend.Call) {
	for other := range n.sessions {
		if other != s && other.id == c.ClientID && (c.Addr == "" || other.addr == c.Addr) {
			n.closeSession(other)
		}
	}
}
