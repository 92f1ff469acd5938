package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/locate"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file passes the result of each lookup to the buckets' voters: which owner is confirmed, in which epoch and as of
// when, and whether it has replaced another.

// publishedView is the result of a lookup and its start time, which can be read without waiting for a lookup.
type publishedView struct {
	*mergedView
	asked clock.Moment
}

// refresh looks up the owners, and confirms or drops every connected bucket. It needs a turn of o.lookups.
func (o *Owners) refresh(ctx context.Context, calledAt time.Time) error {
	// A slow lookup serves all callers that waited for it. Otherwise each bucket would run its own, one after the
	// other.
	if o.canReuseLookup(calledAt) {
		return o.lookupErr
	}

	o.lookupBegan = time.Now()
	addrs := o.lookupAddrs()
	found, err := hedge.Do(ctx, hedge.Attempts[publishedView]{
		Try:     func(ctx context.Context) (publishedView, error) { return o.lookUp(ctx, addrs) },
		Timeout: o.timeout, Pace: &o.lookupPace, Group: &o.wg,
	})

	// Even a lookup without a majority may have shown which addresses lead to the same server.
	if found.mergedView != nil {
		o.learnAliases(found.mergedView)
	}

	o.lookupEnded = time.Now()
	o.lookupErr = err
	if err != nil {
		o.published.Store(nil)
		return err
	}

	masters, _ := found.countMasters()
	found.hasOneMaster = masters == 1 //mutant:LoneMasterVouched masters < 0

	last := o.view
	o.mu.Lock()
	o.view = found.mergedView
	o.viewAsked = found.asked
	o.mu.Unlock()
	o.home.Confirm(found.members())
	o.published.Store(&found)
	o.routes.keepOnly(found.mergedView)

	for k := range Buckets {
		o.confirmOrDrop(k)
	}

	if last != nil && last.Owners != found.Owners {
		o.handleNewOwners()
	}

	o.closeUnused(o.lookupAddrs())
	return nil
}

// canReuseLookup reports whether the last lookup serves a caller that arrived at calledAt: it has just ended, and either
// failed, or began at most locate.LookupTTL before calledAt. It needs a turn of o.lookups.
func (o *Owners) canReuseLookup(calledAt time.Time) bool {
	if time.Since(o.lookupEnded) > locate.LookupTTL {
		return false
	}
	if o.lookupErr != nil {
		return locate.IsFailureCurrent(o.lookupErr, o.lookupEnded, calledAt)
	}

	// The monotonic clock misses a suspend, so hasRecentView checks the age again, by a clock that does not.
	return calledAt.Sub(o.lookupBegan) <= locate.LookupTTL && o.hasRecentView(trust.ConfirmationTTL)
}

// hasRecentView reports whether the last lookup succeeded and began less than age ago. It needs a turn of o.lookups.
func (o *Owners) hasRecentView(age time.Duration) bool {
	return o.view != nil && o.lookupErr == nil && clock.Quick(o.clock).LongestSince(o.viewAsked.Instant) < age
}

// confirm reports to the voter of bucket k whether its master is still the owner, after a new lookup if one is due.
func (o *Owners) confirm(ctx context.Context, k int) error {
	calledAt := time.Now()
	_, err := hedge.InTurn(ctx, o.lookups, func(ctx context.Context) (none struct{}, err error) {
		if o.hasRecentView(node.ConfirmEvery) {
			o.confirmOrDrop(k) // the bucket may have connected on the basis of an older view
			return none, nil
		}
		return none, o.refresh(ctx, calledAt)
	})
	return err
}

// confirmOrDrop confirms the master of bucket k if the bucket is connected, or drops its connection if the view shows
// another owner. All buckets of a replaced master thus start their quarantines together, and early. It needs a turn of
// o.lookups.
func (o *Owners) confirmOrDrop(k int) {
	o.mu.Lock()
	c := o.conns[k]
	o.mu.Unlock()

	switch owner := o.view.Owners[k]; {
	case c == nil:
	case owner.ID == c.owner.ID && owner.Addr == c.owner.Addr:
		o.buckets[k].Confirm(o.view.confirmation(owner, o.viewAsked))
	default:
		o.buckets[k].Drop()
	}
}

// freshView returns the result of a lookup that is new, or has just ended.
func (o *Owners) freshView(ctx context.Context) (publishedView, error) {
	calledAt := time.Now()
	return hedge.InTurn(ctx, o.lookups, func(ctx context.Context) (publishedView, error) {
		err := o.refresh(ctx, calledAt)
		return publishedView{o.view, o.viewAsked}, err
	})
}

// findOwner returns the master of bucket k, and the start time of the lookup that reported it. The published view is
// used, even during another lookup, if it is recent enough for a bucket to vote and shows an owner other than suspect.
// A bucket that redials passes the owner that it dialed last as suspect, since that one may have been replaced.
func (o *Owners) findOwner(ctx context.Context, k int, suspect BucketOwner) (owner BucketOwner, asked clock.Moment, err error) {
	// The margin leaves the bucket time for its next confirmation before this one expires.
	if s := o.published.Load(); s != nil && clock.Quick(o.clock).LongestSince(s.asked.Instant) < trust.ConfirmationTTL-node.ConfirmEvery {
		owner = s.Owners[k]
		if owner != suspect && owner.ID != "" {
			return owner, s.asked, nil
		}
	}

	view, err := o.freshView(ctx)
	if err != nil {
		return BucketOwner{}, asked, err
	}
	owner = view.Owners[k]
	asked = view.asked
	if owner.ID == "" {
		err = fmt.Errorf("no master serves slot %d; see redis-cli --cluster check", BucketSlot(k))
	}
	return owner, asked, err
}

// confirmation returns what v, whose lookup began at asked, says of owner.
func (v *mergedView) confirmation(owner BucketOwner, asked clock.Moment) trust.Confirmation {
	return trust.Confirmation{Addr: owner.Addr, ID: owner.ID, Epoch: owner.Epoch, AsOf: asked.Instant, IsOwnWord: v.hasOneMaster}
}

// Attach makes c the bucket's connection. The voter may have dialed several at once, and calls it on the one that it
// keeps. It returns the connection check, with the lookup that has named the owner, and the Watchdog of the shared connection.
func (c *bucketConn) Attach() (*node.Greeting, *hedge.Watchdog) {
	d := c.dialer
	d.lastAsked.Store(nil)

	// Package trust needs the count of replicas to judge whether the bucket has missed a failover.
	view := d.owners.lastView()
	owner := view.confirmation(c.owner, c.asked)
	owner.Replicas = view.countReplicas(c.owner.ID)

	d.owners.attach(c)
	hello := c.link.hello
	return &node.Greeting{Reply: hello.replies[0], Sent: hello.sent, Answered: hello.answered, Siblings: &c.link.siblings, Owner: &owner}, c.link.watchdog
}
