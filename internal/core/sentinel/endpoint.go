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

// maxReplicaSilence is for how long a replica may be silent that its master counts on. What was granted
// up to then is followed by node.ConfirmationTTL, and both have to be over within node.DeposedFor. The
// server measures it, so our round trip does not matter.
const maxReplicaSilence = 5 * time.Second

// endpoint is a Locker's way to an address that fails over. It stands for the sentinels, of
// which the address is the only one; a master's address is the run_id of the server.
type endpoint struct {
	backend.Dialer
	keepFor time.Duration   // how long somebody may ask for an old master
	ctx     context.Context // of the spares' dials; it ends with the Watch…
	wg      *sync.WaitGroup // …which waits for them

	silentReplicas silenceTracker // of Ask, which has one question out at a time

	mu        sync.Mutex
	currentID string // to which server
	kept      map[string]*keptConn
	closed    bool
}

// keptConn is the newest connection to a server that nobody else has. One to an old master is the only way
// left to that one.
type keptConn struct {
	backend.Conn
	sem          chan struct{} // one borrower at a time
	identifiedAt time.Time     // when it showed where the address leads; zero for a spare
	lastCurrent  time.Time     // when the address was seen to lead elsewhere
}

func newKeptConn(conn backend.Conn, shown time.Time) *keptConn {
	return &keptConn{Conn: conn, sem: make(chan struct{}, 1), identifiedAt: shown, lastCurrent: time.Now()}
}

// Ask connects anew, and says which server answers.
func (e *endpoint) Ask(ctx context.Context, _, _ string, timeout time.Duration) (report Report, err error) {
	conn, r, err := e.identify(ctx, timeout)
	if err != nil {
		return report, err
	}
	report, err = ReadIdentity(r)
	if r.Code == backend.OK && r.Facts != nil {
		err = cmp.Or(err, e.silentReplicas.observe(r, time.Now()))
	}
	if err != nil {
		conn.Close()
		return Report{}, err
	}
	e.keep(report.Master, conn)
	return report, nil
}

// identify connects to the server that the address leads to, and asks it which it is.
func (e *endpoint) identify(ctx context.Context, timeout time.Duration) (backend.Conn, *backend.Reply, error) {
	conn, err := e.Dialer.Dial(ctx, timeout)
	if err != nil {
		return nil, nil, err
	}
	defer context.AfterFunc(ctx, conn.Close)()
	var r [1]backend.Reply
	if err = backend.Do(conn, []backend.Call{{Op: backend.Identify}}, r[:]); err != nil {
		conn.Close()
		return nil, nil, err
	}
	return conn, &r[0], nil
}

// serverID is what stands for the address of a server that has answered an Identify.
func serverID(r *backend.Reply) string { return cmp.Or(r.Facts.RunID, r.Replid, node.HiddenReplid) }

// ReadIdentity makes of a server what a sentinel would say of it.
func ReadIdentity(r *backend.Reply) (report Report, err error) {
	switch {
	case r.Code != backend.OK || r.Facts == nil:
		return report, diag.Explain(r.Err)
	case !r.Master && !r.Roleless: // who hides it is told with the connection check
		return report, node.ErrReplica
	case r.Facts.Silence >= maxReplicaSilence:
		return report, fmt.Errorf("a replica has been silent for %v, and may have been promoted in this server's place; "+
			"the node votes again when the replica is back, or when the server has dropped it (repl-timeout)", r.Facts.Silence)
	}
	return Report{Known: true, Master: serverID(r), Age: clock.Longest}, nil
}

// keep has the newest connection to a server, and lets go of those that nobody asks for.
func (e *endpoint) keep(id string, conn backend.Conn) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed {
		conn.Close()
		return
	}
	if k := e.kept[e.currentID]; k != nil {
		k.lastCurrent = time.Now() // an idle client learns of a switch late, and needs the old master then
	}
	for other, k := range e.kept {
		if other == id || time.Since(k.lastCurrent) > e.keepFor {
			k.Close()
			delete(e.kept, other)
		}
	}
	e.currentID, e.kept[id] = id, newKeptConn(conn, time.Now())
}

// Dial connects to the server that the address leads to: by the connection that has shown it,
// if that was just now. To an old master the one that is left is lent.
func (e *endpoint) Dial(ctx context.Context, id string, timeout time.Duration) (backend.Conn, error) {
	conn, isCurrent := e.takeFresh(id)
	switch {
	case conn != nil:
		e.wg.Go(func() { e.addSpare(id, timeout) })
		return conn, nil
	case isCurrent:
		return e.Dialer.Dial(ctx, timeout)
	}
	if conn, ok := e.lend(id); ok {
		return conn, nil
	}
	return nil, errors.New("there is no connection left to the old master")
}

// takeFresh reports whether the address leads to a server, and gives away the connection that has shown that just now.
func (e *endpoint) takeFresh(id string) (conn backend.Conn, isCurrent bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if k := e.kept[id]; id == e.currentID && k != nil && time.Since(k.identifiedAt) < node.LookupTTL {
		delete(e.kept, id)
		conn = k.Conn
	}
	return conn, id == e.currentID
}

// addSpare replaces a connection that was given away, since the server may be an old master before the next Ask.
// Nobody waits for it, so the first lock is no slower.
func (e *endpoint) addSpare(id string, timeout time.Duration) {
	conn, r, err := e.identify(e.ctx, timeout)
	if err != nil {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed || e.kept[id] != nil || r.Code != backend.OK || serverID(r) != id {
		conn.Close()
		return
	}
	e.kept[id] = newKeptConn(conn, time.Time{})
}

// lend returns the connection that was kept to a server. Several may borrow it at once.
func (e *endpoint) lend(id string) (backend.Conn, bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	k, ok := e.kept[id]
	return borrowedConn{k}, ok
}

// borrowedConn is a connection that is not its user's to close. A batch is sent when its replies are wanted, so that no
// other borrower's comes in between.
type borrowedConn struct{ kept *keptConn }

func (borrowedConn) Send([]backend.Call) {}

func (l borrowedConn) Receive(calls []backend.Call, replies []backend.Reply) error {
	l.kept.sem <- struct{}{}
	defer func() { <-l.kept.sem }()
	return backend.Do(l.kept.Conn, calls, replies)
}

func (borrowedConn) Close() {}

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
