package node

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file forgets the deletes that have nothing left to delete. It has a timer of its own, since the pipeline may be idle,
// or its driver may be waiting for a server. It sends nothing.

// expiryPause is the least time between two searches for expired deletes, each of which reads them all.
const expiryPause = time.Second

// expireAt makes the pipeline forget d at the monotonic time at.
func (p *Pipeline) expireAt(d *owedDelete, at time.Duration) {
	d.expiresAt = at
	if p.nextExpiry == 0 || at < p.nextExpiry {
		p.nextExpiry = at
	}
}

// beginExpiry lets an owed release expire, once the server has replied to it in any way. It cannot before: a hung
// server may still run the acquire, however late. A second max TTL allows for a connection that could not be killed.
func (p *Pipeline) beginExpiry(d *owedDelete, now clock.Moment) {
	if d != nil && d.call == nil && d.expiresAt == 0 {
		p.expireAt(d, max(now.Mono, d.longUntil)+2*p.Deployment.MaxTTL)
	}
}

// dropExpired forgets the owed deletes and the remembered releases that have expired, and sets nextExpiry.
func (p *Pipeline) dropExpired(now clock.Moment) {
	isExpired := func(d *owedDelete) bool { return d.expiresAt != 0 && d.expiresAt <= now.Mono }
	r := &p.released
	r.answered = slices.DeleteFunc(r.answered, isExpired)
	r.due = slices.DeleteFunc(r.due, isExpired)

	// Passing each remaining delete to expireAt again finds the earliest expiry.
	p.nextExpiry = 0
	for token, d := range p.owed.of {
		if isExpired(d) {
			p.owed.cancel(token)
		} else if d.expiresAt != 0 {
			p.expireAt(d, d.expiresAt)
		}
	}
	p.owed.dropCancelled()

	for _, list := range [][]*owedDelete{r.answered, r.due} {
		for _, d := range list {
			p.expireAt(d, d.expiresAt)
		}
	}
}

// expiryTimer calls dropExpired for a Voter.
type expiryTimer struct {
	at   time.Duration // the nextExpiry for which it runs, or 0
	stop func() bool
}

// setExpiryTimer makes the timer follow the pipeline's nextExpiry, until the Voter is closed. v.mu must be held.
func (v *Voter) setExpiryTimer() {
	at := v.pipeline.nextExpiry
	if v.pipeline.isVoterClosing {
		at = 0
	}
	if at == v.expiry.at {
		return
	}

	if v.expiry.stop != nil {
		v.expiry.stop()
	}
	v.expiry = expiryTimer{at: at}
	if at != 0 {
		v.expiry.stop = clock.AfterFunc(max(at-clock.Quick(v.clock).Mono, expiryPause), v.dropExpired)
	}
}

func (v *Voter) dropExpired() {
	v.mu.Lock()
	defer v.mu.Unlock()

	// The timer has fired, so account must set a new one even if nextExpiry stays the same.
	v.expiry.at = 0
	v.pipeline.dropExpired(clock.Quick(v.clock))
	v.account()
}
