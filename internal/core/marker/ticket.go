package marker

import (
	"context"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// Ticket is the record of a ticket on the nodes, which is named by the giver's token. Its methods are the steps around
// the two votes, that of the giver's lease and that of the redeemer's.
type Ticket struct {
	site

	LeaseTTL time.Duration // of the giver; above the max TTL only with package redsync
}

// NewTicket returns the Ticket of a token that holds, or held, the lock on name. spot is that of the token.
func NewTicket(set *nodeset.Set, name, routingKey, token string) *Ticket {
	read := set.Deployment.TicketCall(backend.TicketRead, set.Prefix+name, token)
	read.RoutingKey = routingKey
	return &Ticket{site: site{set, name, read}}
}

// step returns a request. Whatever it shortens stands for the max TTL yet, since a lease may rest on it.
func (t *Ticket) step(step backend.TicketStep, id string) backend.Call {
	c := t.read
	c.Step, c.Token, c.KeepFor = step, id, max(t.set.MaxTTL, t.LeaseTTL)
	return c
}

// Offer lets the keys of a lease stand for a ticket. It waits for every node that is not known to fail, since nothing
// repairs a ticket later. lacking says that a node does not have the lease's key. After an error, or if the lease has
// ended meanwhile, the caller has to Revoke the offer id.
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

// Revoke undoes an offer. It waits for no node, and stays owed to those that do not answer.
func (t *Ticket) Revoke(id string) { t.oweAll(t.step(backend.TicketRevoke, id)) }

// Confirm records that the giver's lease has ended and that the ticket is issued. An offer without that may be cut to the
// max TTL. So Confirm waits for a majority, and stays owed to the nodes that do not answer.
func (t *Ticket) Confirm(ctx context.Context, id string) {
	c := t.step(backend.TicketConfirm, id)
	_, _ = t.set.AskUntil(ctx, node.Call{Own: &c, Owed: true}, func(answers []node.Answer) bool { return nodeset.Count(answers, isUsable) >= t.set.Majority })
}

// Spend records that the ticket has given a lease, and deletes the giver's keys on the nodes that the redeemer has
// missed. It waits for no node, and stays owed to those that do not answer.
func (t *Ticket) Spend() { t.oweAll(t.spend(backend.TicketUsed)) }

func (t *Ticket) spend(phase string) backend.Call {
	c := t.step(backend.TicketSpend, phase)
	c.KeepFor = t.set.Deployment.MarkTTL()
	return c
}

func (t *Ticket) oweAll(c backend.Call) {
	for i := range t.set.Voters {
		t.set.Send(i, node.Call{Own: &c, Owed: true})
	}
}

// isUsable reports whether a node's word on a ticket counts. That of a node in quarantine does: a ticket that it has
// lost does not come back.
func isUsable(a *node.Answer) bool {
	return a.Code != backend.None && a.Code != backend.Error && (a.Err == nil || a.Quarantined)
}

// TicketState is what the nodes show of a ticket.
type TicketState struct {
	Redeemable    bool  // a majority could redeem it now
	BeingRedeemed bool  // an attempt has taken it on some node, and is not decided yet
	Dead          bool  // it will never give a lease
	Used          bool  // somebody has redeemed it, or ended it with Break
	Unanswered    []int // the nodes that gave no word

	spent    bool // a node knows that it gave a lease
	recorded bool // a node knows the token as that of a ticket
	given    bool // a node knows that the giver's lease has ended
	remains  bool // the giver's key stands on some node
}

// Read returns the state of the ticket. With needsRecord a key without a record is no ticket; else it may be that of
// an older client, or of an offer that is on its way.
func (t *Ticket) Read(ctx context.Context, needsRecord bool) TicketState {
	answers, _ := t.set.AskUntil(ctx, node.Call{Own: &t.read}, func(answers []node.Answer) bool {
		s := t.stateOf(answers, needsRecord)
		return s.Redeemable || s.Dead || len(answers)-len(s.Unanswered) >= t.set.Majority && s.BeingRedeemed
	})
	return t.stateOf(answers, needsRecord)
}

func (t *Ticket) stateOf(answers []node.Answer, needsRecord bool) (s TicketState) {
	redeemable, taking := 0, 0
	for i := range answers {
		a := &answers[i]
		if !isUsable(a) {
			s.Unanswered = append(s.Unanswered, i)
			continue
		}
		phase := a.Reply.Value
		switch {
		case a.Code == backend.Mine && (phase != "" || !needsRecord):
			redeemable++
		case a.Code == backend.Held:
			taking++
		}
		ownMark := phase == backend.TicketTaken || phase == backend.TicketVoid // of a take, which may have given no lease
		s.spent = s.spent || phase == backend.TicketUsed
		s.Used = s.Used || s.spent || a.Code == backend.Broken && !ownMark
		s.recorded = s.recorded || phase != ""
		s.given = s.given || phase != "" && phase != backend.TicketOffered
		s.remains = s.remains || a.Code == backend.Mine || a.Code == backend.Other
	}
	s.Dead = s.spent || redeemable+taking+len(s.Unanswered) < t.set.Majority
	s.Redeemable, s.BeingRedeemed = !s.Dead && redeemable >= t.set.Majority, taking > 0
	return s
}

// DeleteRemains deletes what remains of a dead ticket, and returns whether there was anything. The caller must know that the
// giver's lease had ended before s was read.
func (t *Ticket) DeleteRemains(ctx context.Context, s TicketState) bool {
	if !s.Dead || !s.remains {
		return false
	}
	phase := backend.TicketVoid
	if s.spent {
		phase = backend.TicketUsed
	}
	_, _ = t.ask(ctx, t.spend(phase), isUsable)
	return true
}

// Sweep frees the lock from a token whose keys outlast the max TTL, if the nodes prove that it is a dead ticket, or an
// offer that was never confirmed. The long locks of other libraries have no record, and stay. Sweep returns whether it
// has deleted keys.
func (t *Ticket) Sweep(ctx context.Context) bool {
	s := t.Read(ctx, false)
	switch {
	case !s.recorded:
	case s.spent:
		return t.DeleteRemains(ctx, s)
	case s.given && s.Dead:
		// The nodes were read at different moments, some perhaps before the offer. Now it is known to be complete.
		return t.DeleteRemains(ctx, t.Read(ctx, false))
	case !s.given && len(t.set.Voters)-len(s.Unanswered) >= t.set.Majority:
		// The offer may have failed, and its lease go on. If it is confirmed after all, the keys get their time back.
		t.broadcast(t.step(backend.TicketCut, ""))
	}
	return false
}
