package chaos

import (
	"runtime"
	"sync"
	"time"
)

// fewPlays is how many plays may run at once even on a busy machine.
const fewPlays = 8

// playLimiter bounds how many plays of scenarios run at once, and how many of them are starting their clients.
type playLimiter struct {
	pulse    *pulse
	playing  chan struct{}
	starting chan struct{} // programs that all start at once would starve each other

	admitting sync.Mutex // plays are let in one by one, so that the load of each shows before the next
}

func newPlayLimiter(plays int, p *pulse) *playLimiter {
	return &playLimiter{pulse: p, playing: make(chan struct{}, plays), starting: make(chan struct{}, 2*runtime.GOMAXPROCS(0))}
}

// awaitRoom waits until there is room for another play. One too many lets the requests of all plays time out, and their
// retries then keep the machine busy.
func (l *playLimiter) awaitRoom() (leave func()) {
	l.admitting.Lock()
	defer l.admitting.Unlock()

	for len(l.playing) >= fewPlays {
		time.Sleep(100 * time.Millisecond)

		// The short span notices new load soon, and the long one is not misled by a lull.
		if max(l.pulse.lagWithin(time.Second/2), l.pulse.lagWithin(3*time.Second)) < calmLag {
			break
		}
	}

	l.playing <- struct{}{}
	return func() { <-l.playing }
}

// awaitStart waits until a play may start its clients. onStarted lets the next one, and may be called again.
func (l *playLimiter) awaitStart() (onStarted func()) {
	l.starting <- struct{}{}
	return sync.OnceFunc(func() { <-l.starting })
}
