package node

import (
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
)

type answeredSink struct{ nodes []int32 }

func (s *answeredSink) Answered(c *Call, _ *Answer) { s.nodes = append(s.nodes, c.Node) }

// A round's calls are reused only when the last of them was answered. Until then a slow node's pipeline still has its
// call.
func TestCallSet(t *testing.T) {
	var home sync.Pool
	var sink answeredSink
	s := &CallSet{Home: &home, Of: make([]Call, 3)}
	s.Open.Store(3)
	slow := s.Put(2, Call{Op: backend.Acquire, Sink: &sink})
	deliver(s.Put(1, Call{Op: backend.Acquire, Sink: &sink}), &Answer{})
	require.Equal(t, backend.Acquire, slow.Op)
	s.Done(1) // never submitted
	require.Equal(t, backend.Acquire, slow.Op)
	require.Nil(t, home.Get())
	deliver(slow, &Answer{})
	require.Equal(t, []int32{1, 2}, sink.nodes)
	require.Equal(t, make([]Call, 3), s.Of, "what it led to is not kept alive")
}
