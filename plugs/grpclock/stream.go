package grpclock

import (
	"context"
	"reflect"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

// lockedStream is a stream that fails when its lock is lost. gRPC's own Recv and Send fail when a stream's context is
// done, so many handlers never check the context.
type lockedStream struct {
	grpc.ServerStream
	ctx         context.Context // the handler's
	held        context.Context // the lease's: an interceptor in front may end ctx while the stream goes on
	oneResponse bool            // only the client streams
	refused     atomic.Bool     // whether a Recv or a Send was aborted
}

// Context returns a context that is cancelled when the lock is lost.
func (s *lockedStream) Context() context.Context { return s.ctx }

// RecvMsg receives a message, unless the lock is lost before one arrives.
func (s *lockedStream) RecvMsg(m any) error {
	spare, deliver := standIn(m)
	err := s.whileLocked(func() error { return s.ServerStream.RecvMsg(spare) })

	// A message may have arrived together with the loss. Err reads the lease's clock, so it notices even if a timer is
	// late, as after a pause of the process.
	if s.held.Err() != nil {
		return s.refuse()
	}
	if err == nil {
		deliver()
	}
	return err
}

// SendMsg sends a message, unless the lock is lost first. The single response of a client stream is always sent, since
// the client would otherwise repeat finished work.
func (s *lockedStream) SendMsg(m any) error {
	if s.oneResponse && !s.refused.Load() {
		return s.ServerStream.SendMsg(m)
	}

	if message, ok := m.(proto.Message); ok {
		m = proto.Clone(message) // a send that was given up may still read it, when the handler has reused its memory
	}
	return s.whileLocked(func() error { return s.ServerStream.SendMsg(m) })
}

func (s *lockedStream) refuse() error {
	s.refused.Store(true)
	return stopped()
}

// whileLocked waits for op, but no longer than the lock lasts. Only the end of the stream interrupts gRPC's calls, so op
// has a goroutine of its own, which ends at the latest when the handler has returned.
func (s *lockedStream) whileLocked(op func() error) error {
	if s.held.Err() != nil {
		return s.refuse()
	}

	var (
		err      error
		panicked any
		done     = make(chan struct{})
	)
	go func() {
		defer close(done)
		defer func() { panicked = recover() }()
		err = op()
	}()

	select {
	case <-done:
	case <-s.held.Done():
		return s.refuse()
	}
	if panicked != nil {
		panic(panicked) // on the handler's goroutine, where an interceptor can recover it
	}
	return err
}

// standIn returns a copy of m to receive into, and a function that moves its content to m. A receive that was given up
// may still get a message, and must not write to the handler's memory then.
func standIn(m any) (spare any, deliver func()) {
	if message, ok := m.(proto.Message); ok {
		clone := proto.Clone(message)
		return clone, func() {
			proto.Reset(message)
			proto.Merge(message, clone)
		}
	}

	target := reflect.ValueOf(m) // of another codec
	if target.Kind() != reflect.Pointer || target.IsNil() {
		return m, func() {}
	}
	clone := reflect.New(target.Type().Elem())
	clone.Elem().Set(target.Elem())
	return clone.Interface(), func() { target.Elem().Set(clone.Elem()) }
}
