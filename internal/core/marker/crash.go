package marker

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// pausePrefix begins the marker of a pause. Any other marker is the token of a holder that has not released the lock.
const pausePrefix = "pause "

// Crash is the crash marker of a lock, for one call. The release script deletes the marker together with the lock.
type Crash struct {
	site
	own []string // the tokens of this call's attempts: their markers are of no crash
}

// NewCrash returns the Crash of a lock.
func NewCrash(set *nodeset.Set, name, bucket string) *Crash {
	return &Crash{site: newSite(set, backend.CrashPrefix, name, bucket)}
}

// Enter marks the holder of token. If the last holder never released the lock, Enter begins a pause instead. It
// returns what is left of a pause, and 0 if the holder may go on. After an error the caller has to Withdraw.
func (c *Crash) Enter(ctx context.Context, token string, pause time.Duration) (left time.Duration, err error) {
	c.own = append(c.own, token)
	answers, err := c.ask(ctx, c.call(token, &backend.RecordWrite{Marker: token, MarkerTTL: MaxPeriod, Seen: c.own}), isHolding)
	if err != nil {
		return 0, err
	}
	w := &backend.RecordWrite{Seen: append(markers(answers), token)}
	for i := range answers {
		if answers[i].Code != backend.Other {
			continue // the node has no marker in the way, or it has not taken the lock and may take no write
		}
		r := recordOf(&answers[i])
		if !strings.HasPrefix(r.Marker, pausePrefix) {
			w.Marker, w.MarkerTTL = pausePrefix+token, pause
			break
		}
		if left := max(r.MarkerLeft, time.Millisecond); left > w.MarkerTTL {
			w.Marker, w.MarkerTTL = r.Marker, left
		}
	}
	if w.Marker != "" {
		if _, err := c.ask(ctx, c.call(token, w), isHolding); err != nil { // also over the markers that were set a moment ago
			return 0, err
		}
	}
	c.deleteHandled(slices.DeleteFunc(markers(answers), func(m string) bool { return m == token || strings.HasPrefix(m, pausePrefix) }))
	return w.MarkerTTL, nil
}

// deleteHandled deletes markers that have been dealt with from all nodes, so that one which lacks the caller's lock begins no
// second pause. That needs no lock: such a marker never counts again.
func (c *Crash) deleteHandled(markers []string) {
	if len(markers) > 0 {
		c.broadcast(c.call("", &backend.RecordWrite{Seen: markers}))
	}
}

// Withdraw deletes the markers of this call, whose lease nobody was given. It waits for no node.
func (c *Crash) Withdraw(token string) {
	c.broadcast(c.call(token, &backend.RecordWrite{Seen: slices.Clone(c.own)}))
}

// Status returns what is left of a pause, and whether a majority shows a holder that is gone without a release.
func (c *Crash) Status(ctx context.Context) (left time.Duration, crashed bool, err error) {
	answers, err := c.ask(ctx, c.read, isEligible)
	marked := nodeset.Count(answers, func(a *node.Answer) bool {
		r := recordOf(a)
		if r != nil && strings.HasPrefix(r.Marker, pausePrefix) {
			left = max(left, r.MarkerLeft)
			return false
		}
		return r != nil && r.Marker != "" && r.Holder == ""
	})
	return left, marked >= c.set.Majority, err
}

// Reset ends a pause, or forgets the crash that would begin one, under the lock of token. It returns whether there
// was either.
func (c *Crash) Reset(ctx context.Context, token string) (bool, error) {
	answers, err := c.ask(ctx, c.read, isEligible)
	seen := markers(answers)
	if err != nil || len(seen) == 0 {
		return false, err
	}
	if _, err := c.ask(ctx, c.call(token, &backend.RecordWrite{Seen: seen}), hasWritten); err != nil {
		return false, err
	}
	c.deleteHandled(seen)
	return true, nil
}
