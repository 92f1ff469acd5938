package redisconn_test

import (
	"fmt"
	"sync"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// twinEar listens on one channel of one twin, and counts what it hears.
type twinEar struct {
	backend.Subscription
	mu    sync.Mutex
	heard map[string]int
	done  chan struct{}
}

// putMember adds a member to a sorted set on both, which lasts a minute.
func (w *twins) putMember(key, member string) {
	const script = `redis.call('ZADD', KEYS[1], 0, ARGV[1]) return redis.call('PEXPIRE', KEYS[1], 60000)`
	w.step(
		func() { require.NoError(w.t, w.admin.Eval(w.t.Context(), script, []string{key}, member).Err()) },
		func() { w.mem.PutMember(key, member, time.Minute) },
	)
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
