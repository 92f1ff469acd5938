package redlock

import (
	"cmp"
	"errors"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file builds the errors of a lease: why it was lost, and why an extend or a release found no quorum.

// nodeErrors returns the errors of the nodes whose answers did not count in the latest round. ld.mu must be held.
func (ld *leaseDriver) nodeErrors(op string) (all *multierror.Error) {
	for i := range ld.state.Nodes {
		err := ld.state.Nodes[i].Err
		if err == diag.ErrSilent { //nolint:errorlint // only the bare one, which names no cause
			err = ld.l.nodes.Voters[i].ForKey(ld.state.RoutingKey).WhySilent()
		}
		if err != nil {
			all = appendNode(all, ld.l.nodes.Names[i], op, err)
		}
	}
	return all
}

// expiryReason returns the LostReason for a lease whose validity has run out. ld.mu must be held.
func (ld *leaseDriver) expiryReason() LostReason {
	if ld.state.TrustsExpiry() && ld.state.IsRefresh() {
		return LostExpired // no refresh could have prevented it
	}
	if ld.state.FailedExtends > 0 || ld.state.InFlight {
		return LostNoQuorum
	}
	return LostExpired
}

// lostError returns the error of a lease that was lost in a round of op. ld.mu must be held.
func (ld *leaseDriver) lostError(reason LostReason, op string) *LostError {
	// A lease that is kept alive expires without a failed or pending round only if this process did not run in time.
	stalled := reason == LostExpired && ld.isKeptAlive() && !ld.state.TrustsExpiry()
	return &LostError{Names: ld.names(), Reason: reason, Until: ld.validUntil(), Nodes: ld.nodeErrors(op), Stalled: stalled}
}

// The reasons why a node that reported no error did not help to renew a lease.
var (
	errUnanswered = errors.New("it had not answered the renewal when the lease expired")
	errTooLate    = errors.New("its answer to the renewal came too late")
)

// whyUnrenewed returns the nodes' errors for a lease that expired because no quorum renewed it. A round in flight has
// only some of its answers, so the errors of the failed round before it are preferred. ld.mu must be held.
func (ld *leaseDriver) whyUnrenewed() (all *multierror.Error) {
	s := &ld.state
	if failed, ok := asQuorum(s.ExtendErr); s.InFlight && ok && failed.Nodes != nil {
		return failed.Nodes
	}

	_, held, failed, pending := s.ExtendCounts()
	granted := len(s.Nodes) - held - failed - pending
	for i := range s.Nodes {
		switch n := &s.Nodes[i]; {
		case !n.Counted:
			all = appendNode(all, ld.l.nodes.Names[i], "extend", cmp.Or(n.Err, errUnanswered))
		case granted >= s.Round.Need: // the quorum was complete only after the round had failed
			all = appendNode(all, ld.l.nodes.Names[i], "extend", errTooLate)
		}
	}
	return all
}

// extendError returns the error for the latest extend round, as it stands. ld.mu must be held.
func (ld *leaseDriver) extendError() *QuorumError {
	s := &ld.state
	granted, held, failed, pending := s.ExtendCounts()
	return &QuorumError{
		Name: s.Name, N: len(s.Nodes), Need: s.Round.Need, Granted: granted, Held: held, Failed: failed, Pending: pending,
		Nodes: ld.nodeErrors("extend"), late: granted >= s.Round.Need,
	}
}

// unansweredError returns the error that the round in flight would have if it failed now. ld.mu must be held.
func (ld *leaseDriver) unansweredError() *QuorumError {
	err := ld.extendError()
	err.Failed += err.Pending
	err.Pending = 0

	for i, name := range ld.l.nodes.Names {
		if ld.state.Awaits(i) {
			err.Nodes = appendNode(err.Nodes, name, "extend", ld.whySilent(i))
		}
	}
	return err
}

// whySilent returns why node i has not answered.
func (ld *leaseDriver) whySilent(i int) error {
	return cmp.Or(ld.l.nodes.Voters[i].ForKey(ld.state.RoutingKey).Failure(), diag.ErrSilent)
}

// releaseError returns the error of a release round that has found no quorum. ld.mu must be held.
func (ld *leaseDriver) releaseError() error {
	s := &ld.state
	done := s.DeletedCount()
	return &QuorumError{
		Name: s.Name, N: len(s.Nodes), Need: s.Round.Need, Granted: done, Failed: len(s.Nodes) - done,
		Nodes: ld.nodeErrors("release"), late: true,
	}
}

// explainReleased replaces ErrReleased with ErrGivenAway if the lease was ended by Ticket.
func (h *hold) explainReleased(err error) error {
	if err == ErrReleased && h.givenAway.Load() { //nolint:errorlint // it is never wrapped here
		return ErrGivenAway
	}
	return err
}
