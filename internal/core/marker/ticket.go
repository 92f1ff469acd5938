package marker

import (
	"context"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// Ticket manages a ticket's record on the nodes. The record is named after the token of the giver, the holder that
// issues the ticket. The giver calls Offer, and then Confirm or Revoke. The redeemer takes the keys in an ordinary
// round of votes, and then calls Spend. So a record passes through the phases offered, given, taken and used, or ends
// as void.
type Ticket struct {
	site

	LeaseTTL time.Duration // how long the giver's keys stay, which may exceed the max TTL
}

// NewTicket returns the Ticket for a token that holds or held the named lock. routingKey is the token's routing key.
func NewTicket(set *nodeset.Set, name, routingKey, token string) *Ticket {
	read := set.Deployment.TicketCall(backend.TicketRead, set.Prefix+name, token)
	read.RoutingKey = routingKey
	return &Ticket{site: site{set: set, name: name, read: read}}
}

// step returns the call for one step. A key whose TTL the step shortens still lives for the max TTL, since a lease may
// depend on it.
func (t *Ticket) step(step backend.TicketStep, id string) backend.Call {
	c := t.read
	c.Step = step
	c.Token = id
	c.KeepFor = max(t.set.MaxTTL, t.LeaseTTL)
	return c
}

// Offer turns the keys of a lease into a ticket that lasts for ttl. It waits for every node that is not known to be
// failing, since nothing repairs a ticket later. lacking reports that some node does not have the lease's key; the
// caller then extends the lease and offers again. id identifies the offer. After an error, or if the lease has ended
// meanwhile, the caller must call Revoke with the same id.
func (t *Ticket) Offer(ctx context.Context, lease *node.Token, id string, ttl time.Duration) (lacking bool, err error) {
	c := t.step(backend.TicketOffer, id)
	c.TTL = ttl
	answers, err := t.set.AskUntil(ctx, node.Call{Own: &c, Token: lease}, nil)
	if err != nil {
		return false, err
	}

	lacking = slices.ContainsFunc(answers, func(a node.Answer) bool { return a.Code == backend.Gone && a.Err == nil })
	return lacking, t.noMajority(answers, func(a *node.Answer) bool { return a.Code == backend.Mine && a.Err == nil })
}

// Revoke undoes an offer without waiting for the nodes. The call is retried on the nodes that do not answer.
func (t *Ticket) Revoke(id string) { t.sendUntilConfirmed(t.step(backend.TicketRevoke, id)) }

// Confirm records that the giver's lease has ended and the ticket is issued. A [Sweeper] may cut an unconfirmed offer
// to the max TTL, so Confirm waits for a majority, and the call is retried on the nodes that do not answer. It reports
// no failure, since the lease cannot be resumed. For the same reason ctx must not be one that can be cancelled.
func (t *Ticket) Confirm(ctx context.Context, id string) {
	c := t.step(backend.TicketConfirm, id)
	_, _ = t.set.AskUntil(ctx, node.Call{Own: &c, Owed: true}, func(answers []node.Answer) bool { return nodeset.Count(answers, isUsable) >= t.set.Majority })
}

// Spend records that the ticket has been redeemed, and deletes the giver's keys on the nodes that the redeemer missed.
// It does not wait for the nodes. The call is retried on those that do not answer.
func (t *Ticket) Spend() { t.sendUntilConfirmed(t.spendCall(backend.TicketUsed)) }

// spendCall returns the call that deletes the giver's keys, and ends the record with the given phase: used or void.
func (t *Ticket) spendCall(phase string) backend.Call {
	c := t.step(backend.TicketSpend, phase)
	c.KeepFor = t.set.Deployment.MarkTTL()
	return c
}

// sendUntilConfirmed sends c to all nodes as an owed call, and does not wait.
func (t *Ticket) sendUntilConfirmed(c backend.Call) {
	for i := range t.set.Voters {
		t.set.Send(i, node.Call{Own: &c, Owed: true})
	}
}

// isUsable reports whether a node's answer about a ticket counts. The answer of a node in quarantine does, because a
// ticket that the node has lost does not come back.
func isUsable(a *node.Answer) bool {
	return a.Code != backend.None && a.Code != backend.Error && (a.Err == nil || a.Quarantined)
}

// TicketState is the state of a ticket according to the nodes.
type TicketState struct {
	Redeemable    bool  // the ticket can be redeemed on a majority now
	BeingRedeemed bool  // an attempt that is not decided yet has taken the ticket on some node
	Dead          bool  // the ticket can never be redeemed
	Used          bool  // somebody has redeemed the ticket, or ended it with Break
	Unanswered    []int // the nodes that gave no usable answer

	records int  // how many nodes have a ticket record for the token
	spent   bool // some node records that the ticket was redeemed
	given   bool // some node records that the giver's lease has ended
	remains bool // the giver's key still exists on some node
}

// Read returns the state of the ticket, after a failed attempt to redeem it or for a Sweeper. If needsRecord is set, a
// key without a record does not count as a ticket. Otherwise it does: it may be a ticket in data of 0.2, or an offer
// that is still in flight.
func (t *Ticket) Read(ctx context.Context, needsRecord bool) TicketState {
	// The error is not needed, since the state lists the nodes that have not answered.
	answers, _ := t.set.AskUntil(ctx, node.Call{Own: &t.read}, func(answers []node.Answer) bool {
		s := t.stateOf(answers, needsRecord)
		majorityAnswered := len(answers)-len(s.Unanswered) >= t.set.Majority
		dependsOnRedeemer := majorityAnswered && s.BeingRedeemed
		return s.Redeemable || s.Dead || dependsOnRedeemer
	})
	return t.stateOf(answers, needsRecord)
}

// stateOf combines the nodes' answers to a read. A node answers Mine if the ticket can be taken there, Held if an
// attempt has taken it, Other if the giver's key exists but the ticket is void, and Broken if the key is gone and its
// token has a mark: a separate key, written by Break or a redeemer, that keeps renewals from setting the lock again.
func (t *Ticket) stateOf(answers []node.Answer, needsRecord bool) (s TicketState) {
	redeemable := 0
	taking := 0
	for i := range answers {
		a := &answers[i]
		if !isUsable(a) {
			s.Unanswered = append(s.Unanswered, i)
			continue
		}

		phase := a.Reply.Value
		isTicket := phase != "" || !needsRecord
		switch {
		case a.Code == backend.Mine && isTicket:
			redeemable++
		case a.Code == backend.Held:
			taking++
		}

		// An attempt to redeem also marks the giver's token, and may have failed since. Its mark is no proof of a use.
		markedByTake := phase == backend.TicketTaken || phase == backend.TicketVoid
		markedAsEnded := a.Code == backend.Broken && !markedByTake

		pastOffer := phase != "" && phase != backend.TicketOffered
		s.spent = s.spent || phase == backend.TicketUsed
		s.Used = s.Used || s.spent || markedAsEnded
		if phase != "" {
			s.records++
		}
		s.given = s.given || pastOffer
		s.remains = s.remains || a.Code == backend.Mine || a.Code == backend.Other
	}

	// A node that has not answered may have the ticket, and an attempt that has taken it may fail and put it back.
	s.Dead = s.spent || redeemable+taking+len(s.Unanswered) < t.set.Majority
	s.Redeemable = !s.Dead && redeemable >= t.set.Majority
	s.BeingRedeemed = taking > 0
	return s
}

// ReadOtherPlace reads a ticket that was given at two places ([nodeset.Set.Places]), and reports whether it has ended at
// this one. It has then ended at both: a client of 0.8 redeems only the copy, and a Break without WithBucket deletes only
// the own key. A ticket of 0.8 was never at the own key, which does not end it.
func (t *Ticket) ReadOtherPlace(ctx context.Context) (s TicketState, hasEnded bool) {
	s = t.Read(ctx, false)
	if s.spent {
		return s, true
	}
	return s, s.Dead && s.records >= t.set.Majority
}

// DeleteRemains deletes the remaining keys of a dead ticket, and reports whether there were any. The caller must know
// that the giver's lease had ended before s was read. A redeemer does, since the ticket is issued only then.
func (t *Ticket) DeleteRemains(ctx context.Context, s TicketState) bool {
	if !s.Dead || !s.remains {
		return false
	}
	t.Discard(ctx, s)
	return true
}

// Discard deletes the giver's keys of a ticket that s shows as dead.
func (t *Ticket) Discard(ctx context.Context, s TicketState) {
	phase := backend.TicketVoid
	if s.spent {
		phase = backend.TicketUsed
	}

	// The error is ignored, since the next caller that a remaining key blocks deletes it.
	_, _ = t.callNodes(ctx, t.spendCall(phase), isUsable)
}

// sweep frees the lock from a token whose keys outlast the max TTL, if the nodes prove that the token is a dead ticket.
// An offer that was never confirmed is cut to the max TTL instead. The long locks of other libraries have no record, and
// are left alone. s is the result of Read. sweep reports whether it deleted keys.
func (t *Ticket) sweep(ctx context.Context, s TicketState) bool {
	switch {
	case s.records == 0:
		//mutant:SweepsUnrecorded return t.DeleteRemains(ctx, s)
	case s.spent:
		return t.DeleteRemains(ctx, s)
	case s.given && s.Dead:
		// The nodes were read at different moments, some perhaps before the offer. The offer is complete by now, so a
		// second read is reliable.
		return t.DeleteRemains(ctx, t.Read(ctx, false))
	case !s.given && len(t.set.Voters)-len(s.Unanswered) >= t.set.Majority:
		// The offer may have failed while its lease continues. If it is confirmed after all, the keys get their TTL back.
		//mutant:SweepsOffer return t.DeleteRemains(ctx, s)
		t.broadcast(t.step(backend.TicketCut, ""))
	}
	return false
}
