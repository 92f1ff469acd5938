package cluster

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/node"
)

// This file lets one bucket try a failed owner for all of its buckets. Each has a backoff of its own, and would otherwise
// repeat the lookup, the dial and the connection check. A trial only decides whether the buckets connect. Each of them still
// makes its own check before it votes.

// outage is a failure that concerns all buckets of an owner: it cannot be found or reached, or refuses the client. An owner
// that is only late has none, since its buckets wait for one dial anyway (member.connect).
type outage struct {
	addr  string    // of the owner in the last view; "" if that shows none
	began time.Time // not by the Locker's clock, which may stand still in a test

	turn     chan struct{} // admits one trial at a time, and guards the fields below
	isOver   bool
	isProven bool // a trial has failed too
	last     *failure
	early    node.Allowance // of the trials for waiting calls
}

// failure is one failed try of an owner. A bucket compares pointers to tell whether it has been given this one already.
type failure struct {
	err error
	at  time.Time
}

// A bucket that has no calls takes another's failure for its own, depending on its age.
const (
	freshFailure = 250 * time.Millisecond // up to this age, even one that it has had before
	staleFailure = 10 * time.Second       // from this age on, none
)

// outageOf returns the outage of the owner of bucket k, or nil. A bucket that is connected dials only beside a silent link,
// and has none.
func (o *Owners) outageOf(k int) *outage {
	o.mu.Lock()
	defer o.mu.Unlock()

	if o.conns[k] != nil {
		return nil
	}
	return o.outages[o.ownerAddr(k)]
}

// ownerAddr returns the address of the owner of bucket k in the last view, or "". o.mu must be held.
func (o *Owners) ownerAddr(k int) string {
	if o.view == nil {
		return ""
	}
	return o.view.Owners[k].Addr
}

// beginOutage records that the owner of bucket k has failed with err, unless it has an outage already. tried is the
// owner that the bucket has tried, or nil if it has found none.
func (o *Owners) beginOutage(k int, tried *BucketOwner, err error) {
	now := time.Now()
	o.mu.Lock()
	defer o.mu.Unlock()

	addr := o.ownerAddr(k)
	wasReplaced := tried != nil && tried.Addr != addr
	if !wasReplaced && o.outages[addr] == nil {
		o.outages[addr] = &outage{addr: addr, began: now, turn: make(chan struct{}, 1), last: &failure{err, now}}
	}
}

// endOutage lets each bucket try for itself again. It needs the turn of u.
func (o *Owners) endOutage(u *outage) {
	u.isOver = true

	o.mu.Lock()
	defer o.mu.Unlock()
	if o.outages[u.addr] == u {
		delete(o.outages, u.addr)
	}
}

// handleNewOwners is called when a lookup shows other owners than the last. The buckets of a failed master must not sit
// out their pauses, since their quarantines have yet to begin.
func (o *Owners) handleNewOwners() {
	o.mu.Lock()
	clear(o.outages)
	o.mu.Unlock()

	o.patience.Hurry()
	o.redialBuckets()
}

// redialBuckets makes the buckets that are down dial now. Those of an owner that still has an outage get its failure.
func (o *Owners) redialBuckets() {
	for _, v := range o.buckets {
		if v != nil {
			v.Redial()
		}
	}
}

// dialInOutage is Dial for a bucket whose owner has the outage u. It returns the last failure, or makes a trial.
func (d *bucketDialer) dialInOutage(ctx context.Context, u *outage, queued node.Queued) (*bucketConn, error) {
	arrived := time.Now()
	hasWaited, err := u.awaitTurn(ctx)
	if err != nil {
		return nil, err
	}

	switch {
	case u.isOver:
		<-u.turn
		return d.dialOwner(ctx, queued)
	case hasWaited && !u.last.at.Before(arrived): // the trial has served this bucket too
	case d.takeTrial(u, queued):
		return d.runTrial(ctx, u, queued)
	}

	last := u.last
	<-u.turn
	d.lastFailure.Store(last)
	return nil, last.err
}

// awaitTurn takes the turn of u, and reports whether another bucket had it.
func (u *outage) awaitTurn(ctx context.Context) (hasWaited bool, err error) {
	select {
	case u.turn <- struct{}{}:
		return false, nil
	default:
	}

	select {
	case u.turn <- struct{}{}:
		return true, nil
	case <-ctx.Done():
		return true, diag.ErrClosed
	}
}

// takeTrial reports whether the bucket is to try the owner, and takes one of the early dials if it needs that. The caller
// must have the turn of u.
func (d *bucketDialer) takeTrial(u *outage, queued node.Queued) bool {
	age := time.Since(u.last.at)
	isDoubtful := !u.isProven && age >= freshFailure
	if queued == node.LeaseCalls || age >= staleFailure || isDoubtful {
		return true
	}

	// If no other bucket has tried during this one's backoff, this one does. So the owner is tried as often as a single
	// node would be, also during a rest. A young outage is tried more often, as the backoff begins short.
	lasted := time.Since(u.began)
	hasNoNews := d.lastFailure.Load() == u.last
	if hasNoNews && age >= min(freshFailure, lasted/4) {
		return true
	}
	return queued == node.OtherCalls && u.early.Take(node.EarlyDials, lasted)
}

// runTrial dials the owner, and checks whether it still refuses. It needs the turn of u, and gives that up.
func (d *bucketDialer) runTrial(ctx context.Context, u *outage, queued node.Queued) (*bucketConn, error) {
	o := d.owners

	// Only the first of these counts: the trial's result, or the news that it is late.
	var once sync.Once
	finish := func(record func()) {
		once.Do(func() {
			record()
			<-u.turn
		})
	}

	// An owner that has fallen silent must not keep the other buckets from looking for its successor.
	trial := hedge.WithOvertime(ctx, func(err error) {
		finish(func() { o.endOutage(u) })
		hedge.ReportLate(ctx, err)
	})

	c, err := d.dialOwner(trial, queued)
	if err == nil {
		err = d.checkForRefusal(trial, c)
	}

	hasRecovered := false
	finish(func() {
		switch {
		case ctx.Err() != nil: // the dial was cancelled, and shows nothing
		case err != nil:
			u.isProven = true
			u.last = &failure{err, time.Now()}
			d.lastFailure.Store(u.last)
		default:
			hasRecovered = u.isProven // otherwise the others have hardly backed off
			o.endOutage(u)
		}
	})

	if err != nil {
		return nil, err
	}
	if hasRecovered {
		o.redialBuckets()
	}
	return c, nil
}

// checkForRefusal sends the bucket's connection check on c. If the server refuses that as it would for every bucket, it
// closes c and returns the reason.
func (d *bucketDialer) checkForRefusal(ctx context.Context, c *bucketConn) error {
	hello := d.owners.buckets[d.bucket].HelloCall()
	tagCall(&hello, BucketTags()[d.bucket])

	replies, err := c.link.awaitRequest(ctx, c.link.send([]backend.Call{hello}), d.owners.timeout)
	if err == nil {
		err = refusalOfAll(&replies[0])
	}
	if err != nil {
		c.Close()
	}
	return err
}

// refusalOfAll returns the error in r, the reply to a connection check, if the server would give it to every bucket.
func refusalOfAll(r *backend.Reply) error {
	if r.Code != backend.Error {
		return nil
	}

	text := r.Err.Error()
	begins := func(start string) bool { return strings.HasPrefix(text, start) }
	if !slices.ContainsFunc([]string{"CLUSTERDOWN The cluster is down", "LOADING ", "BUSY ", "NOAUTH "}, begins) {
		return nil
	}
	return diag.ClusterRefusal(r.Err)
}

// suspect returns the owner for which the bucket wants a new lookup. That is the one that it has dialed last, whose
// connection has failed or is silent. But a bucket that goes on trying by itself is content with a fresh lookup of
// another, so that not each bucket of a silent master asks the others.
func (d *bucketDialer) suspect(queued node.Queued) BucketOwner {
	view := d.owners.published.Load()
	lastAsked := d.lastAsked.Load()
	if queued == node.NoCalls && view != nil && lastAsked != nil {
		isNewer := view.asked.Mono > lastAsked.Mono
		if isNewer && clock.Quick(d.owners.clock).LongestSince(view.asked.Instant) < freshFailure {
			return BucketOwner{}
		}
	}
	return *cmp.Or(d.lastDialed.Load(), new(BucketOwner))
}
