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
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file follows an address that fails over. New connections show which server is the master now, and spares.go keeps
// them. The Address of a plain node uses probe and accept too, but not Ask.

// maxReplicaSilence is how long an in-sync replica may be silent before its master is no longer confirmed. The last
// confirmation then lasts another trust.ConfirmationTTL, and the sum must not exceed trust.DeposedFor. The server
// measures the silence, so our round-trip time does not matter.
const maxReplicaSilence = 5 * time.Second

// endpoint is one Locker's [Wire] to an address that fails over. The address acts as the group's only sentinel, and a
// server's ID (see serverID) takes the place of the master's address.
type endpoint struct {
	backend.Dialer
	voter   *node.Voter
	keepFor time.Duration   // how long the connection to an old master may be needed
	ctx     context.Context // for dialing spares; canceled when the Watch closes
	wg      *sync.WaitGroup // the Watch's, so that it waits for those dials

	mu             sync.Mutex
	silentReplicas silenceTracker
	currentID      string               // the server that the address last led to
	currentAt      time.Time            // when the probe began that showed this
	granting       trust.Destination    // the last server that the address led to and that accepted writes
	kept           map[string]*keptConn // by server ID
	closed         bool
}

func newEndpoint(ctx context.Context, d backend.Dialer, v *node.Voter, wg *sync.WaitGroup) *endpoint {
	return &endpoint{
		Dialer: d, voter: v, keepFor: v.Config().Deployment.Quarantine + trust.DeposedFor, ctx: ctx, wg: wg,
		silentReplicas: silenceTracker{}, kept: make(map[string]*keptConn),
	}
}

// Ask opens a new connection, and reports the server that answers as the master. It fails if that server is a replica
// or has a silent one, or if accept rejects it.
func (e *endpoint) Ask(ctx context.Context, _, _ string, timeout time.Duration) (report Report, err error) {
	s, err := e.probe(ctx, timeout)
	if err != nil {
		return report, err
	}

	// observeSilence runs even after an error, since it must record a silent replica while the server still lists it.
	report, err = readIdentity(s.reply)
	err = cmp.Or(err, e.observeSilence(s.reply))
	if err != nil {
		s.conn.Close()
		return Report{}, err
	}

	return report, e.accept(ctx, s)
}

// observeSilence returns an error if the server has dropped a silent replica, which may have been promoted. The error
// lasts until the replica is back or has been silent for defaultReplTimeout, even if the server drops replicas sooner.
func (e *endpoint) observeSilence(r *backend.Reply) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.silentReplicas.observe(r, time.Now())
}

// probeResult is the server that a new connection has reached.
type probeResult struct {
	trust.Destination
	conn  backend.Conn
	reply *backend.Reply
	began time.Time
}

// maxProbes is how many connections a probe opens to get past a master that refuses writes. A proxy that picks servers
// by their role takes turns between the master and an old one that has restarted.
const maxProbes = 4

// probe opens a new connection to see where the address leads. The caller must close it, or pass it to accept.
func (e *endpoint) probe(ctx context.Context, timeout time.Duration) (probeResult, error) {
	for tries := 1; ; tries++ {
		began := time.Now()
		conn, r, err := e.identify(ctx, timeout)
		if err != nil {
			return probeResult{}, err
		}

		s := probeResult{trust.DestinationOf(r), conn, r, began}
		if tries == maxProbes || !e.isOtherAndUnwritable(s) {
			return s, nil
		}
		conn.Close()
	}
}

// isOtherAndUnwritable reports whether s refuses writes for lack of replicas, and is not the server that the address
// led to before. Until a plain node's first probe, only the voter knows that one.
func (e *endpoint) isOtherAndUnwritable(s probeResult) bool {
	if !s.RefusesWrites {
		return false
	}

	connectedID := e.voter.RunID()
	e.mu.Lock()
	defer e.mu.Unlock()
	return s.ID != cmp.Or(e.currentID, connectedID)
}

var (
	errUnwritableMaster = errors.New("the address leads to another master, which refuses writes for lack of replicas (NOREPLICAS); make that server a replica, or give it one")
	errOutdatedProbe    = errors.New("a later connection has shown where the address leads")
)

// accept makes the master s the current server, and keeps its connection. If it rejects s, it closes the connection.
func (e *endpoint) accept(ctx context.Context, s probeResult) (err error) {
	defer func() {
		if err != nil {
			s.conn.Close()
		}
	}()

	// A master that refuses writes grants no lock, so it is no reason to leave a server that is still connected.
	if e.isOtherAndUnwritable(s) && e.voter.Serves() { //mutant:BystanderFollowed false
		return errUnwritableMaster
	}

	// Probes may overlap. One that was cancelled, or began before the last accepted one, may show an earlier server.
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case e.closed || ctx.Err() != nil:
		return diag.ErrClosed
	case s.ID != e.currentID && s.began.Before(e.currentAt):
		return errOutdatedProbe
	}

	e.currentAt = s.began
	e.keep(s.ID, s.conn)

	// Only a successor that can grant locks makes the old master's seal stale, which costs all clients a quarantine.
	if s.RefusesWrites { //mutant:BystanderReplaces false
		return nil
	}

	// For an endpoint, any other server replaces the old one. For a plain node, only one promoted from its replica does.
	if old := e.granting; e.kept[old.ID] != nil && e.isReplaced(old, s.Destination) {
		e.wg.Go(func() { e.makeSealStale(old.ID) })
	}
	e.granting = s.Destination
	return nil
}

// identify connects to the address, and returns the connection and the server's successful reply to Identify.
func (e *endpoint) identify(ctx context.Context, timeout time.Duration) (backend.Conn, *backend.Reply, error) {
	conn, err := e.Dialer.Dial(ctx, timeout)
	if err != nil {
		return nil, nil, err
	}

	var r [1]backend.Reply
	err = hedge.Call(ctx, conn, timeout, []backend.Call{{Op: backend.Identify}}, r[:])
	if err == nil && r[0].Code != backend.OK {
		err = diag.Explain(cmp.Or(r[0].Err, diag.ErrSilent))
	}
	if err != nil {
		conn.Close()
		return nil, nil, err
	}
	return conn, &r[0], nil
}

// serverID returns the ID of the server that sent r, a reply to Identify. It is the run_id unless the server hides
// that.
func serverID(r *backend.Reply) string { return trust.DestinationOf(r).ID }

// readIdentity converts a server's reply to Identify into the report that a sentinel would give. It returns an error if
// the server is a replica, or has a silent replica that may have been promoted.
func readIdentity(r *backend.Reply) (report Report, err error) {
	switch {
	case r.Code != backend.OK || r.Facts == nil:
		return report, diag.Explain(r.Err)
	case isReplica(r):
		return report, trust.ErrReplica
	case r.Facts.Silence >= maxReplicaSilence: //mutant:SilentReplica false
		return report, fmt.Errorf("a replica has been silent for %v, and may have been promoted in this server's place; "+
			"the node votes again when the replica is back, or when the server has dropped it (repl-timeout)", r.Facts.Silence)
	}

	// Age is how long a sentinel has known this master, and matters only because sentinels can forget a failover. An
	// endpoint's failovers are counted in the term, which its servers store.
	return Report{Known: true, Master: serverID(r), Age: clock.Longest}, nil
}

// isReplica reports whether a server says that it is a replica. A server whose INFO shows no role passes here, and is
// reported when the voter checks its own connection.
func isReplica(r *backend.Reply) bool { return !r.Master && !r.Roleless }

// Listen returns errors.ErrUnsupported, because an endpoint does not announce failovers.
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
