package protocol

import (
	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file begins a release round, which ends the token before any of its deletes is sent. release_outcome.go judges
// the answers.

// BeginRelease begins a release round and returns its number. The caller sends a delete with that number to every
// node. No acquire or extend of the token is sent from now on (promise P8). An extend in flight is not waited for:
// the delete follows it on the same pipeline.
func (s *State) BeginRelease() uint32 {
	isRepeat := s.Phase == Releasing || s.Phase == ReleaseOwed
	s.Seq++
	s.Phase = Releasing
	s.Ended.Store(true)
	s.InFlight = false

	for i := range s.Nodes {
		n := &s.Nodes[i]
		n.owed = isRepeat && n.Code != backend.Deleted && n.Code != backend.Gone
		n.Code = backend.None
		n.Err = nil
	}
	return s.Seq
}

// ReleaseUnused is BeginRelease for a lease whose hand-over the receiver has declined, and that no other caller takes.
// Nobody waits for the answers, so the round ends at once.
func (s *State) ReleaseUnused() uint32 {
	seq := s.BeginRelease()
	s.Phase = Released
	return seq
}
