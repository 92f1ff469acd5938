package sentinel

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/locate"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file probes the address of a plain node, and passes the result to the voter with the time at which the probe began.

// Address is the [node.Follower] of a plain node. DNS or a proxy may move such an address while the voter stays
// connected to the old server, and two clients would then lock on different servers. So an Address opens new
// connections, and tells the voter which server they reach. The voter dials by itself, so a probe that fails costs no
// vote.
type Address struct {
	endpoint *endpoint
	clock    clock.Source
	wg       sync.WaitGroup
}

// FollowAddress makes a new Address the Follower of v.
func FollowAddress(ctx context.Context, v *node.Voter, source clock.Source) *Address {
	a := &Address{clock: source}
	a.endpoint = newEndpoint(ctx, v.Dialer(), v, &a.wg)
	v.SetFollower(a)
	return a
}

// Probe opens a new connection, and makes the voter leave its server if that reaches another master. It first passes
// the run_id that it has found to inspect, which may still use the voter's connection. That serves the check for an
// address that leads to several servers at once, as a load balancer does.
func (a *Address) Probe(ctx context.Context, inspect func(runID string)) error {
	e := a.endpoint
	asked := clock.Quick(a.clock)
	s, err := e.probe(ctx, e.voter.Config().Timeout)
	if err != nil {
		return err
	}
	inspect(s.reply.Facts.RunID)

	// Keep the connection to a master, since nothing else reaches that server once the address has moved. A server that
	// refuses writes is no error here: package trust decides whether it has replaced ours.
	if isReplica(s.reply) {
		s.RefusesWrites = true
		s.conn.Close()
	} else if err := e.accept(ctx, s); err != nil && !errors.Is(err, errUnwritableMaster) {
		return err
	}

	// The kept connection is wanted only if the server takes part in replication, and is far from its maxclients.
	if !e.voter.WantsSpare() {
		e.forget(s.ID)
	}

	e.voter.RecordProbe(s.Destination, asked)
	return nil
}

// DrawProbe decides whether the address gets a Probe in the interval that begins now. If the voter shares its probes, those
// notice a move, and this one serves only a warning.
func (a *Address) DrawProbe(interval time.Duration) (isDue bool) {
	v := a.endpoint.voter
	if !v.SharesProbes() {
		return true
	}
	return float64(hedge.NewJitter()) < locate.ProbesPerInterval(interval, v.Config().Patience.Crowd())
}

// Confirm is the Probe that the voter runs regularly if its server takes part in replication. It ignores the timeout,
// because the voter limits how long calls wait. It opens no further connection beside a late one, since TLS handshakes
// may be what makes the server slow.
func (a *Address) Confirm(ctx context.Context, _ time.Duration) error {
	ctx, cancel := context.WithTimeout(hedge.Patient(ctx), trust.ProbeLimit)
	defer cancel()
	return a.Probe(ctx, func(string) {})
}

// HasSteppedDown asks a master from which the address has moved away, over the kept connection, and reports whether it has
// stepped down.
func (a *Address) HasSteppedDown(ctx context.Context, old trust.OldMaster, timeout time.Duration) bool {
	conn, ok := a.endpoint.lend(old.ID)
	defer conn.Close()
	if !ok {
		return false
	}

	var r [1]backend.Reply
	if err := hedge.Call(ctx, conn, timeout, []backend.Call{{Op: backend.Identify}}, r[:]); err != nil {
		return false
	}

	// With "" for the current master's address, a server that is still a master never counts as retired.
	return isNoRival(&r[0], old, "")
}

// Peers queries no server. A plain address has no term, so other servers cannot prove that its quarantine
// may end early. The voter only rereads the seal, in case another client has shortened the quarantine.
func (*Address) Peers(context.Context, trust.Question, time.Duration) trust.Peers {
	return trust.Peers{}
}

// Close closes the kept connections, and waits for the goroutines of the Address. The voter must have been closed.
func (a *Address) Close() {
	a.endpoint.close()
	a.wg.Wait()
}
