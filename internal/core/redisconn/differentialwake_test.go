package redisconn

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// twinEar listens on one channel of one twin, and counts what it hears.
type twinEar struct {
	backend.Subscription
	mu    sync.Mutex
	heard map[string]int
	done  chan struct{}
}

// listen opens subscriptions for three of the four channels on both; the fourth belongs to
// a process that died.
func (w *twins) listen() {
	for i, d := range []backend.Listener{w.dialer, w.mem.Dialer().(backend.Listener)} {
		for k := range 3 {
			subscription, err := d.Listen(w.t.Context(), fmt.Sprint("channel", k), 5*time.Second)
			require.NoError(w.t, err)
			e := &twinEar{Subscription: subscription, heard: make(map[string]int), done: make(chan struct{})}
			w.subscriptions[i] = append(w.subscriptions[i], e)
			go func() {
				defer close(e.done)
				for {
					m, err := e.Next()
					if err != nil {
						return
					}
					e.mu.Lock()
					e.heard[m]++
					e.mu.Unlock()
				}
			}()
		}
	}
}

// heard insists that the same was heard on both, a moment later at most.
func (w *twins) heard() {
	for k, e := range w.subscriptions[1] {
		other := w.subscriptions[0][k]
		require.Eventually(w.t, func() bool {
			e.mu.Lock()
			defer e.mu.Unlock()
			other.mu.Lock()
			defer other.mu.Unlock()
			if len(e.heard) != len(other.heard) {
				return false
			}
			for m, n := range e.heard {
				if other.heard[m] != n {
					return false
				}
			}
			return true
		}, 5*time.Second, 200*time.Microsecond, "channel %d: %v, %v", k, &twinHeard{e, other}, w.log)
	}
}

func (w *twins) deafen() {
	for i := range w.subscriptions {
		for _, e := range w.subscriptions[i] {
			e.Close()
			<-e.done
		}
		w.subscriptions[i] = nil
	}
}

// twinHeard tells what two subscriptions heard.
type twinHeard struct{ mem, real7 *twinEar }

func (h *twinHeard) String() string {
	h.mem.mu.Lock()
	defer h.mem.mu.Unlock()
	h.real7.mu.Lock()
	defer h.real7.mu.Unlock()
	return fmt.Sprintf("in memory %v, real %v", h.mem.heard, h.real7.heard)
}

// Who is woken of those who wait for a lock in a Cluster's bucket: nobody is skipped,
// since who hears it through another member is not counted.
func TestDifferentialWakeInABucket(t *testing.T) {
	w := newTwins(t, 1)
	w.listen()
	const tag = "{b7-13741}" // as a Cluster's buckets have
	lock := tag + "lock:x"
	wake := tag + backend.WakePrefix + "lock:x"
	began := time.Now()
	for _, conn := range w.conns {
		for _, channel := range []string{"gone", "gone too", "channel0"} {
			r := redistest.Do(t, conn, backend.Call{Op: backend.Register, WakeKey: wake, Channel: channel, TTL: time.Minute})
			require.Equal(t, backend.OK, r[0].Code)
		}
		r := redistest.Do(t, conn, backend.Call{Op: backend.PassOn, WakeKey: wake, Key: lock, Channel: "other"})
		require.True(t, r[0].Woken, "nobody listens here, and somebody may elsewhere")
		r = redistest.Do(t, conn, redistest.Acquire(lock, "t"), backend.Call{Op: backend.Release, Key: lock, Token: "t", WakeKey: wake})
		require.Equal(t, []backend.Code{backend.OK, backend.Deleted}, redistest.Codes(r))
		require.True(t, r[1].Woken)
	}
	w.slow = max(w.slow, time.Since(began))
	w.heard() // by neither: two others stood before it
	w.state(t.Context())
}
