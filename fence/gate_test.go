package fence

import (
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// queued is how many callers have a key or wait for it.
func queued(g *Gate, key string) int {
	g.mu.Lock()
	defer g.mu.Unlock()
	if e := g.m[key]; e != nil {
		return e.users
	}
	return 0
}

// A number that waited behind a Forget, for a new resource of that name, is kept.
func TestForget_KeepsTheTokenOfAWaitingWriter(t *testing.T) {
	for range 1000 { // until the Forget has its turn first, as who waits for longest mostly has
		var g Gate
		free := make(chan struct{})
		var waiting sync.WaitGroup
		enter := func(users int, do func()) {
			waiting.Go(do)
			require.Eventually(t, func() bool { return queued(&g, "a") == users }, time.Minute, time.Millisecond)
		}

		enter(1, func() { _ = g.Do("a", 35, func() error { <-free; <-free; return nil }) })
		free <- struct{}{} // it has its turn, and does not only stand in line
		enter(2, func() { g.Forget("a") })
		enter(3, func() { _ = g.Do("a", 36, func() error { return nil }) })
		close(free)
		waiting.Wait()

		if g.Highest("a") == 36 {
			require.ErrorIs(t, g.Do("a", 35, func() error { return nil }), ErrStale)
			return
		}
	}
	t.Error("36 was forgotten each time")
}
