package chaos

import (
	"runtime"
	"sync"
)

// seats bounds the plays that share the machine.
type seats struct {
	playing  chan struct{}
	starting chan struct{} // programs that all start at once would starve each other
}

func newSeats(plays int) *seats {
	return &seats{playing: make(chan struct{}, plays), starting: make(chan struct{}, 2*runtime.GOMAXPROCS(0))}
}

// take waits until there is room for another play.
func (s *seats) take() (leave func()) {
	s.playing <- struct{}{}
	return func() { <-s.playing }
}

// awaitStart waits until a play may start its clients. onStarted lets the next one, and may be called again.
func (s *seats) awaitStart() (onStarted func()) {
	s.starting <- struct{}{}
	return sync.OnceFunc(func() { <-s.starting })
}
