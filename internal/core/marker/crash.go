package marker

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// This file implements WithCrashPause, which keeps a lock unused for a while after a holder has vanished without a
// release. Each holder writes a marker. If the next holder finds one, it replaces it with a marker that expires with
// the pause. A RecordWrite without a Marker deletes the node's marker, if that is among those in Seen.

// pausePrefix begins the marker of a crash pause. Any other marker is the token of a holder that has not released the lock.
const pausePrefix = "pause "

// Crash manages the crash marker of a lock for one call. The release script deletes the marker together with the lock.
type Crash struct {
	site
	own []string // the tokens of this call's attempts, whose markers indicate no crash
}

// NewCrash returns a Crash for the named lock.
func NewCrash(set *nodeset.Set, name, bucket string) *Crash {
	return &Crash{site: newSite(set, backend.CrashPrefix, name, bucket)}
}

// Enter writes the marker of token, which has just won the lock, before the acquire returns its lease. If the previous
// holder never released the lock, Enter starts a pause instead, and a pause that is in force goes on. It returns the
// remaining pause, or 0 if the holder may proceed. After an error the caller must call Withdraw.
func (c *Crash) Enter(ctx context.Context, token string, pause time.Duration) (left time.Duration, err error) {
	c.own = append(c.own, token)

	// A pause at one place does not end the loop, or the other's marker would start a second pause after this one.
	for range c.eachPlace {
		leftHere, err := c.enter(ctx, token, pause)
		if err != nil {
			return 0, err
		}
		left = max(left, leftHere)
	}
	return left, nil
}

// enter is Enter at one place.
func (c *Crash) enter(ctx context.Context, token string, pause time.Duration) (left time.Duration, err error) {
	// The write replaces only the markers of this call. A node that has any other marker answers Other.
	answers, err := c.callNodes(ctx, c.call(token, &RecordWrite{Marker: token, MarkerTTL: MaxPeriod, Seen: c.own}), isHolding)
	c.noteWrite(answers)
	if err != nil {
		return 0, err
	}

	w := &RecordWrite{Seen: append(markers(answers), token)}
	for i := range answers {
		// A marker counts only on a node that has granted the lock. Any other node may accept no writes, and would
		// start a pause again and again with a marker that nobody can delete.
		otherHolder := answers[i].Code == backend.Other
		//mutant:AnyCrashMarker if r := recordOf(&answers[i]); r != nil && r.Marker != "" { otherHolder = true }
		if !otherHolder {
			continue
		}

		// A holder's marker starts a new pause. Otherwise the longest pause that is in force goes on.
		r := recordOf(&answers[i])
		if !strings.HasPrefix(r.Marker, pausePrefix) {
			w.Marker = pausePrefix + token
			w.MarkerTTL = pause
			break
		}
		if left := max(r.MarkerLeft, time.Millisecond); left > w.MarkerTTL {
			w.Marker = r.Marker
			w.MarkerTTL = left
		}
	}

	// The pause also replaces the markers that were written just now, which would look like another crash.
	if w.Marker != "" {
		if _, err := c.callNodes(ctx, c.call(token, w), isHolding); err != nil {
			return 0, err
		}
	}

	c.deleteHandled(slices.DeleteFunc(markers(answers), func(m string) bool { return m == token || strings.HasPrefix(m, pausePrefix) }))
	return w.MarkerTTL, nil
}

// deleteHandled deletes from all nodes the markers that Enter or Reset has read and dealt with, so that a node which
// did not grant the caller's lock does not start a second pause later. This needs no lock, because such a marker never
// matters again.
func (c *Crash) deleteHandled(markers []string) {
	if len(markers) > 0 {
		c.broadcast(c.call("", &RecordWrite{Seen: markers}))
	}
}

// Withdraw deletes the markers of a call that returns no lease. It does not wait for the nodes. The lease of token must
// not be handed over to another caller of this process afterwards: that keeps the token, so the next holder would write
// an equal marker, which a late withdrawal would delete.
func (c *Crash) Withdraw(token string) {
	if slices.Contains(c.own, token) {
		c.undo(token, &RecordWrite{Seen: c.own})
	}
}

// WithdrawReleased deletes the marker of token after a release that found no quorum. The holder has finished its work,
// so no pause should follow. It does not wait for the nodes.
func (c *Crash) WithdrawReleased(token string) { c.undo(token, &RecordWrite{Seen: []string{token}}) }

type interruptedKey struct{}

// WithInterrupted returns a context for the Release of a holder that has stopped its work because the lease was about to
// expire. That counts as a loss, so the crash marker is not withdrawn if the Release fails.
func WithInterrupted(ctx context.Context) context.Context {
	return context.WithValue(ctx, interruptedKey{}, true)
}

// IsInterrupted reports whether ctx comes from WithInterrupted.
func IsInterrupted(ctx context.Context) bool { return ctx.Value(interruptedKey{}) != nil }

// Status returns the remaining pause, and whether a majority shows a holder that disappeared without releasing the lock.
func (c *Crash) Status(ctx context.Context) (left time.Duration, crashed bool, err error) {
	showsCrash := func(a *node.Answer) bool {
		r := recordOf(a)
		if r != nil && strings.HasPrefix(r.Marker, pausePrefix) {
			left = max(left, r.MarkerLeft)
			return false
		}

		// A marker shows no crash while the lock is still held.
		return r != nil && r.Marker != "" && r.Holder == ""
	}

	for range c.eachPlace {
		answers, readErr := c.callNodes(ctx, c.read, isEligible)
		marked := nodeset.Count(answers, showsCrash)
		crashed = crashed || marked >= c.set.Majority
		err = cmp.Or(err, readErr)
	}
	return left, crashed, err
}

// Reset ends a pause, or deletes the marker of a crash that would start one, and reports whether it found either.
// It is an operator's action, and token must hold the lock.
func (c *Crash) Reset(ctx context.Context, token string) (found bool, err error) {
	for range c.eachPlace {
		answers, err := c.callNodes(ctx, c.read, isEligible)
		if err != nil {
			return false, err
		}
		seen := markers(answers)
		if len(seen) == 0 {
			continue
		}

		if _, err := c.callNodes(ctx, c.call(token, &RecordWrite{Seen: seen}), hasWritten); err != nil {
			return false, err
		}
		c.deleteHandled(seen)
		found = true
	}
	return found, nil
}
