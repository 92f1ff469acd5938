package protocol

import (
	"slices"
	"strings"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/token"
)

// This file has the names and keys of the locks that a token is for.

// Names returns the names of the locks that the token is for.
func (s *State) Names() []string {
	if s.Several != nil {
		return slices.Clone(s.Several.Names)
	}
	return []string{s.Name}
}

// JoinNames turns the attempt into one for all the named locks. The token must already have its ID, its label and the
// keys of all[0], and AskForFence must not follow.
func (s *State) JoinNames(prefix string, all []string) {
	s.Several = &token.Several{Names: all}
	if s.Fence != nil {
		s.Fence.Block = 1 // a multi-lock is never handed over
	}

	for _, name := range all[1:] {
		key := prefix + name
		n := backend.Names{
			Key: key, MarkKey: backend.MarkKey(key, s.ID), FenceKey: backend.FencePrefix + key,
			QueueKey: backend.QueuePrefix + key, EndsKey: backend.EndsPrefix + key,
		}
		if s.Label != "" {
			n.LabelKey = backend.LabelKey(key)
		}
		s.Several.Also = append(s.Several.Also, n)
	}

	s.Name = strings.Join(all, ", ")
}
