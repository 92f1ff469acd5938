package search

import (
	"errors"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file is the server of the pipeline's search: a memnode.Node, and the other clients, whose calls run at once.

const (
	lockKey    = locktest.DefaultPrefix + lockName
	rivalToken = "B"
)

var errNoKill = errors.New("NOPERM this user has no permissions to run the 'client|kill' command")

type server struct {
	setting  *setting
	sessions []*memnode.Session // of A, in the order of its dials
	others   *memnode.Session
	node     *memnode.Node

	ticks     int
	rivalLeft int // ticks for which the node still backs B
}

type serverAction uint8

const (
	serverTicks serverAction = iota
	serverAccepts
	serverRuns
	serverGrantsRival
	serverReleasesRival
	serverIsSealed
	serverRestarts
	serverFlushesData
	serverFlushesScripts
	serverLoadsScript
)

type serverEvent struct {
	action     serverAction
	conn, call byte       // for serverRuns
	script     backend.Op // for serverLoadsScript
}

type serverView struct {
	token      string // the value of the lock's key
	backsRival bool
	conns      int            // that A has dialled
	dead       [maxConns]bool // killed, or cut by a restart
}

func newServer(set *setting) *server {
	s := &server{setting: set}
	s.node = memnode.New(nodeName, func() time.Time { return wallAt(s.ticks) })
	s.others = s.node.NewSession()
	s.node.Put(set.shared.SealKey, set.shared.Spec(0).Text(0, s.node.Replid()), 0)
	if set.noKill {
		s.node.Refuse(backend.Kill, errNoKill)
	}
	return s
}

func (s *server) view() serverView {
	v := serverView{backsRival: s.rivalLeft > 0, conns: len(s.sessions)}
	v.token, _, _ = s.node.Get(lockKey)
	for i, session := range s.sessions {
		v.dead[i] = s.node.Exec(session, nil, nil) != nil
	}
	return v
}

// apply returns the reply to a call of A.
func (s *server) apply(e serverEvent) (reply byte) {
	switch e.action {
	case serverTicks:
		s.ticks, s.rivalLeft = s.ticks+1, max(0, s.rivalLeft-1)
		s.node.Keys() // removes expired keys, which would tell equal states apart
	case serverAccepts:
		s.sessions = append(s.sessions, s.node.NewSession())
	case serverRuns:
		r := s.run(s.sessions[e.conn], s.setting.calls.values[e.call])
		return s.setting.replies.number(&r)
	case serverGrantsRival:
		s.grantRival()
	case serverReleasesRival:
		s.rivalLeft = 0
		if s.view().token == rivalToken {
			s.node.Delete(lockKey)
		}
	case serverIsSealed:
		s.seal()
	case serverRestarts:
		s.node.Forget()
		s.others = s.node.NewSession()
	case serverFlushesData:
		s.node.Flush()
	case serverFlushesScripts:
		s.node.FlushScripts()
	case serverLoadsScript: // the call writes nothing: it has no TTL, is stale, and has no token
		s.run(s.others, backend.Call{Op: e.script, Repeated: true, NotAfter: 1, Resumed: true})
	}
	return 0
}

func (s *server) run(session *memnode.Session, c backend.Call) backend.Reply {
	var replies [1]backend.Reply
	if err := s.node.Exec(session, []backend.Call{c}, replies[:]); err != nil {
		panic(err) // the search drops the calls of a dead connection
	}
	return replies[0]
}

// check returns the closing check of another client, and whether it shows a valid seal.
func (s *server) check() (r backend.Reply, sealed bool) {
	d := s.setting.shared
	r = s.run(s.others, backend.Call{Op: backend.Check, SealKeys: backend.SealKeys{SealKey: d.SealKey, QuarantineKey: d.QuarantineKey}})
	kind, _ := d.Spec(0).Kind(r.Seal, r.Replid)
	return r, kind == seal.Ours
}

// grantRival gives B the lock if the node votes and the lock is free.
func (s *server) grantRival() {
	if r, sealed := s.check(); !sealed || r.Quarantined {
		return
	}
	if s.run(s.others, backend.Call{Op: backend.Acquire, Key: lockKey, Token: rivalToken, TTL: s.setting.ttl()}).Code == backend.OK {
		s.rivalLeft = s.setting.ttlTicks
	}
}

// seal is another client that finds no valid seal, and begins a quarantine.
func (s *server) seal() {
	r, sealed := s.check()
	if d := s.setting.shared; !sealed {
		s.run(s.others, backend.Call{
			Op: backend.Seal, TTL: clock.CeilMillis(d.Quarantine), Value: d.Spec(0).Text(time.Duration(wallAt(s.ticks).UnixNano()), r.Replid),
			SealKeys:  backend.SealKeys{SealKey: d.SealKey, QuarantineKey: d.QuarantineKey},
			SealWrite: backend.SealWrite{Expect: r.Seal},
		})
	}
}
