package hedge

import "sync"

// signal wakes those who wait for the next piece of some news. The zero value is ready for use.
type signal struct {
	mu     sync.Mutex
	raised chan struct{} // nil while nobody has asked for it
}

// next returns a channel that the next raise closes.
func (s *signal) next() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.raised == nil {
		s.raised = make(chan struct{})
	}
	return s.raised
}

func (s *signal) raise() {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.raised != nil {
		close(s.raised)
		s.raised = nil
	}
}
