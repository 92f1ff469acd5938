package node

import (
	"sync"
	"sync/atomic"
)

// CallSet is the calls of one round of a token, one per node. When each of them has
// been answered they serve another round, of whichever token: a lease that stands
// carries none, and most rounds allocate none. So who has delivered a call's answer
// must not look at the call again.
type CallSet struct {
	Home *sync.Pool
	Open atomic.Int32 // not answered yet
	Of   []Call
}

// Done takes k calls off: answered, or never submitted.
func (s *CallSet) Done(k int) {
	if s.Open.Add(int32(-k)) == 0 { // #nosec G115 -- a handful
		clear(s.Of) // they lead to the holder
		s.Home.Put(s)
	}
}

// Put makes call i what c is.
func (s *CallSet) Put(i int, c Call) *Call {
	c.Node, c.set = int32(i), s // #nosec G115 -- a handful
	s.Of[i] = c
	return &s.Of[i]
}
