package node

import (
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// stillClock always shows the time at which a rig begins.
type stillClock struct{ clock.Source }

func (stillClock) Now() time.Time { return time.Unix(0, 0) }

func (stillClock) Instant() (mono, boot, wall time.Duration) { return time.Hour, time.Hour, time.Hour }

// undrivenBuckets returns the buckets of a vote. They are connected over a far link, and only the test drives them.
func undrivenBuckets(t *testing.T, n int) (parts []*Voter) {
	for range n {
		r := newRig(t, trust.Address, far)
		v := NewVoter(r.p.Config, nil, stillClock{}, Watcher{OnEvent: func(*Voter, Event) {}, OnObserved: func() {}})
		v.pipeline = r.p
		v.driven = true
		t.Cleanup(v.Close)
		parts = append(parts, v)
	}
	NewBuckets(parts[0].pipeline.Config, nil, stillClock{}, parts, nil)
	return parts
}

// sentRelease returns the release of a key that lasts until longUntil, or of a short one for 0.
func sentRelease(name string, longUntil time.Duration) *Call {
	c := release(acquire(name))
	c.Token.Sent[0] = true
	c.Token.LongUntil.Store(int64(longUntil))
	return c
}

func rememberIn(v *Voter, c *Call) {
	v.update(func(p *Pipeline, now clock.Moment) []Result {
		p.rememberRelease(c, now)
		return nil
	})
}

func TestBucketsShareTheBoundsOfDeletes(t *testing.T) {
	owe := func(v *Voter, c *Call) {
		v.pipeline.backoff = firstWait
		v.pipeline.failure = io.EOF
		v.Submit(c, at(time.Hour), false)
	}
	for bound, keep := range map[int]func(*Voter, *Call){MaxReleased: rememberIn, maxOwed: owe} {
		parts := undrivenBuckets(t, 3)
		fill := func(bucket, n int) (kept []int) {
			for i := range n {
				keep(parts[bucket], sentRelease(fmt.Sprint(i), 2*time.Hour))
			}
			for _, v := range parts {
				kept = append(kept, len(v.pipeline.owed.of)+v.pipeline.released.count())
			}
			return kept
		}

		require.Equal(t, []int{0, bound, 0}, fill(1, bound+1), "one may use all")
		require.Equal(t, []int{10, bound - 10, 0}, fill(0, 10), "and gives way")
		require.Equal(t, []int{10, bound/2 - 5, bound/2 - 5}, fill(2, bound), "a quiet one loses nothing")
	}
}

func TestBucketsShareTheBoundsOfCalls(t *testing.T) {
	parts := undrivenBuckets(t, 2)
	fill := func(v *Voter) (queued int) {
		for c := plainRead(); ; queued++ {
			if a, _, _ := v.enqueue(c, at(time.Hour), false); a != nil {
				return queued
			}
		}
	}
	send := func(v *Voter) (inFlight int) {
		for v.nextTask(false, false).Want == WantSend {
			inFlight = v.pipeline.callsOut
		}
		v.driven = true
		return inFlight
	}

	require.Equal(t, maxQueue, fill(parts[0]))
	require.Equal(t, freeCalls, fill(parts[1]))

	require.Equal(t, maxCallsOut, send(parts[0]))
	parts[1].Notify()
	require.Equal(t, maxCallsOut-freeCalls, fill(parts[1]), "the calls that were sent have made room")
	require.Equal(t, maxBatch, send(parts[1]))
}
