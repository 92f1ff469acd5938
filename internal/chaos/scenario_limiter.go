package chaos

import (
	"runtime"
	"sync"
)

// playLimiter bounds how many plays of scenarios run at once, and how many of them are starting their clients.
type playLimiter struct {
	playing  chan struct{}
	starting chan struct{} // programs that all start at once would starve each other
}

func newPlayLimiter(plays int) *playLimiter {
	return &playLimiter{playing: make(chan struct{}, plays), starting: make(chan struct{}, 2*runtime.GOMAXPROCS(0))}
}

// awaitRoom waits until there is room for another play.
func (l *playLimiter) awaitRoom() (leave func()) {
	l.playing <- struct{}{}
	return func() { <-l.playing }
}

// awaitStart waits until a play may start its clients. onStarted lets the next one, and may be called again.
func (l *playLimiter) awaitStart() (onStarted func()) {
	l.starting <- struct{}{}
	return sync.OnceFunc(func() { <-l.starting })
}
