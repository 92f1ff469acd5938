package sentinel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
)

// silentFor is for how long a replica may be silent that its master counts on. What was granted
// up to then is followed by node.HeardFor, and both have to be over within node.DeposedFor. The
// server measures it, so our round trip does not matter.
const silentFor = 5 * time.Second

// endpoint is a Locker's way to an address that fails over. It stands for the sentinels, of
// which the address is the only one; a master's address is the run_id of the server.
type endpoint struct {
	backend.Dialer
	lasts time.Duration // how long somebody may ask for an old master

	mu     sync.Mutex
	leads  string // to which server
	kept   map[string]keptConn
	closed bool
}

// keptConn is the connection that showed a server last. One to an old master is the only way
// left to that one.
type keptConn struct {
	backend.Conn
	at time.Time
}

// Ask connects anew, and says which server answers.
func (e *endpoint) Ask(ctx context.Context, _, _ string, timeout time.Duration) (said Said, err error) {
	conn, err := e.Dialer.Dial(ctx, timeout)
	if err != nil {
		return said, err
	}
	var r [1]backend.Reply
	if err = backend.Do(conn, []backend.Call{{Op: backend.Identify}}, r[:]); err == nil {
		said, err = ReadIdentity(&r[0])
	}
	if err != nil {
		conn.Close()
		return said, err
	}
	e.keep(said.Master, conn)
	return said, nil
}

// ReadIdentity makes of a server what a sentinel would say of it.
func ReadIdentity(r *backend.Reply) (said Said, err error) {
	switch {
	case r.Code != backend.OK || r.Facts == nil:
		return said, diag.Explain(r.Err)
	case !r.Master && !r.Roleless: // who hides it is told with the connection check
		return said, node.ErrReplica
	case r.Facts.Silence >= silentFor:
		return said, fmt.Errorf("a replica was not heard of for %v, and may have been promoted in its place; "+
			"the vote is back with the replica, or when the server has given it up (repl-timeout)", r.Facts.Silence)
	}
	return Said{Known: true, Master: cmp.Or(r.Facts.RunID, r.Replid, node.HiddenReplid), Age: clock.Longest}, nil
}

// keep has the newest connection to a server, and lets go of those that nobody asks for.
func (e *endpoint) keep(id string, conn backend.Conn) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed {
		conn.Close()
		return
	}
	if old, ok := e.kept[id]; ok {
		old.Close()
	}
	for other, k := range e.kept {
		if time.Since(k.at) > e.lasts {
			k.Close()
			delete(e.kept, other)
		}
	}
	e.leads, e.kept[id] = id, keptConn{conn, time.Now()}
}

// Dial connects to the server that the address leads to: by the connection that has shown it,
// if that was just now. To an old master the one that is left is lent.
func (e *endpoint) Dial(ctx context.Context, id string, timeout time.Duration) (backend.Conn, error) {
	e.mu.Lock()
	k, ok := e.kept[id]
	if id != e.leads {
		e.mu.Unlock()
		if !ok {
			return nil, errors.New("there is no connection left to the old master")
		}
		return lent{k.Conn}, nil
	}
	if ok = ok && time.Since(k.at) < node.ViewFresh; ok {
		delete(e.kept, id)
	}
	e.mu.Unlock()
	if ok {
		return k.Conn, nil
	}
	return e.Dialer.Dial(ctx, timeout)
}

// lent is a connection that is not its user's to close.
type lent struct{ backend.Conn }

func (lent) Close() {}

// Listen hears of no switch: nobody tells.
func (*endpoint) Listen(context.Context, string, time.Duration) (backend.Subscription, error) {
	return nil, errors.ErrUnsupported
}

func (e *endpoint) ListenMaster(ctx context.Context, _, channel string, timeout time.Duration) (backend.Subscription, error) {
	d, ok := e.Dialer.(backend.Listener)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	return d.Listen(ctx, channel, timeout)
}

func (e *endpoint) close() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.closed = true
	for _, k := range e.kept {
		k.Close()
	}
}
