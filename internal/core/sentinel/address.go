package sentinel

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/locate"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file probes an address, and passes the result to the voter.

// Endpoint is an address whose service may hide its replicas, so that any new server may be a promoted one.
type Endpoint struct{ backend.Dialer }

// Node returns the endpoint's URL, in the form that ParseNodes accepts.
func (e Endpoint) Node() string { return "redis+endpoint://" + e.Dialer.Node() }

// Lag returns how long a replaced master may continue to grant locks.
func (Endpoint) Lag() time.Duration { return trust.DeposedFor }

// Address is the [node.Follower] of an address. DNS or a proxy may move it while the voter stays connected to the old server,
// and two clients would then lock on different servers. So an Address opens new connections, and tells the voter which
// server they reach.
type Address struct {
	voter *node.Voter
	clock clock.Source
	pace  hedge.Pace
	wg    sync.WaitGroup

	spares spares
	peers  keptPeers
}

// FollowAddress makes a new Address the Follower of v. Its inquiries end with ctx.
func FollowAddress(ctx context.Context, v *node.Voter, source clock.Source) *Address {
	c := v.Config()
	a := &Address{voter: v, clock: source, pace: hedge.Pace{Patience: c.Patience}}
	a.spares = spares{keepFor: c.Deployment.Quarantine + trust.DeposedFor, wg: &a.wg, of: make(map[string]*spare)}
	a.peers = keptPeers{ctx: ctx, wg: &a.wg}
	v.SetFollower(a, a.outrank)
	return a
}

// probe is a new connection, and the master that it has reached.
type probe struct {
	trust.Confirmation
	conn backend.Conn
}

// maxProbes is how many connections are opened in a row to see past a proxy that takes turns between servers.
const maxProbes = 4

var errBystander = errors.New("the address leads to a restarted or another master, which refuses writes for lack of replicas (NOREPLICAS); " +
	"bring its replicas back, or make it a replica if it was replaced")

// Confirm probes the address, and tries further connections beside one that is late.
func (a *Address) Confirm(ctx context.Context, timeout time.Duration) error {
	p, err := hedge.Do(ctx, hedge.Attempts[probe]{Try: a.findMaster, Discard: func(p probe) { p.conn.Close() }, Timeout: timeout, Pace: &a.pace, Group: &a.wg})
	if err == nil {
		a.accept(ctx, p)
	}
	return err
}

// Sample probes the address outside the voter's schedule, and reports whether it keeps leading to different masters, as a load
// balancer does. Unless isThorough is set, it stops at a probe that shows no move.
func (a *Address) Sample(ctx context.Context, isThorough bool) (areSeveral bool, err error) {
	moves := 0
	for range maxProbes {
		was := a.voter.Confirmed()
		p, err := a.findMaster(ctx)
		if err != nil {
			return false, err
		}
		a.accept(ctx, p)

		if p.Replaces(was) {
			moves++
		} else if !isThorough {
			break
		}
	}
	return moves > 1, nil
}

// IsSampleDue decides whether the address gets a Sample in the interval that begins now. In a crowd, one client's is enough.
func (a *Address) IsSampleDue(interval time.Duration) bool {
	return float64(hedge.NewJitter()) < locate.ProbesPerInterval(interval, a.pace.Patience.Crowd())
}

// findMaster returns a new connection to the master that the address leads to. The caller must close it, or pass it to accept.
func (a *Address) findMaster(ctx context.Context) (probe, error) {
	for tries := 1; ; tries++ {
		p, err := a.connect(ctx)
		if err != nil || !p.IsBystander(a.voter.Confirmed()) {
			return p, err
		}

		// A voter that has no other server is better off there, since that server's refusals name the cause.
		mayStay := !a.voter.IsUnconfirmed() //mutant:BystanderFollowed false
		if tries == maxProbes && !mayStay {
			return p, nil
		}
		p.conn.Close()
		if tries == maxProbes {
			return probe{}, errBystander
		}
	}
}

// connect opens a connection, and fails unless a master answers. A server whose INFO shows no role passes here, and is reported
// when the voter checks its own connection.
func (a *Address) connect(ctx context.Context) (probe, error) {
	timeout := a.voter.Config().Timeout
	began := clock.Quick(a.clock)
	conn, err := a.voter.Dialer().Dial(ctx, timeout)
	if err != nil {
		return probe{}, err
	}

	r, err := identify(ctx, conn, timeout)
	switch {
	case err != nil:
	case !r.HasFacts():
		err = diag.Explain(cmp.Or(r.Err, diag.ErrSilent))
	case !r.Master && !r.Roleless:
		err = trust.ErrReplica
	default:
		return probe{trust.Reached(r, began.Instant), conn}, nil
	}
	conn.Close()
	return probe{}, err
}

// accept confirms the master of p to the voter, and keeps its connection unless the voter takes that.
func (a *Address) accept(ctx context.Context, p probe) {
	// Other clients may not know that this server was replaced, and its seal looks valid to them (hazard H11).
	if a.voter.Confirmed().Succeeds(p.Confirmation) { //mutant:LedBack,AnyReturn false
		_ = a.makeSealStale(ctx, p.conn, p.ID) // this client has its own quarantine
	}

	isTaken := a.voter.ConfirmBy(p.Confirmation, p.conn)
	switch {
	case isTaken:
		a.spares.keep(p.ID, nil)
	case a.voter.WantsSpare(): //mutant:NoSpare false
		a.spares.keep(p.ID, p.conn)
	default:
		p.conn.Close()
	}
}

// HasSteppedDown asks a master from which the address has moved away, over the spare connection, and reports whether it has
// stepped down.
func (a *Address) HasSteppedDown(ctx context.Context, old trust.OldMaster, timeout time.Duration) bool {
	conn, err := a.spares.lend(ctx, old.ID, timeout)
	if err != nil {
		return false
	}
	defer conn.Close()

	// With "" for the current master's address, a server that is still a master never counts as retired.
	r, err := identify(ctx, conn, timeout)
	return err == nil && isNoRival(r, old, "")
}

// replicaDialer is implemented by the Dialer of an address if it can connect to the replicas that the server lists.
type replicaDialer interface {
	// ReplicaAt returns nil for an address that must not be dialled.
	ReplicaAt(addr string) backend.Dialer
}

// Peers queries the master and the replicas that it lists. Those may be unreachable, so it also tries the spare connection to the
// old master.
func (a *Address) Peers(ctx context.Context, q trust.Question, timeout time.Duration) trust.Peers {
	dialMaster := func(ctx context.Context, _ string, timeout time.Duration) (backend.Conn, error) {
		return a.voter.Dialer().Dial(ctx, timeout)
	}
	return a.peers.ask(ctx, q, timeout, peer{a.voter.Confirmed().ID, dialMaster}, a.dialReplica, peer{q.Former, a.spares.lend})
}

func (a *Address) dialReplica(ctx context.Context, addr string, timeout time.Duration) (backend.Conn, error) {
	if d, ok := a.voter.Dialer().(replicaDialer); ok {
		if replica := d.ReplicaAt(addr); replica != nil {
			return replica.Dial(ctx, timeout)
		}
	}
	return nil, errors.ErrUnsupported
}

// CloseSpares closes the spare connections, which a Locker without leases does not need.
func (a *Address) CloseSpares() { a.spares.close(false) }

// Close closes all connections, and waits for the goroutines of the Address. The voter must have been closed.
func (a *Address) Close() {
	a.peers.close()
	a.spares.close(true)
	a.wg.Wait()
}
