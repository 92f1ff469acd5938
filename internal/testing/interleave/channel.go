package interleave

import "reflect"

// This file is what stands for channel operations.

// Case is one of a select.
type Case interface {
	try() bool // does it, if it can be done now
	wait() reflect.SelectCase
	got(v reflect.Value, ok bool)
}

// Recv is a receive. V and OK are what came.
type Recv[T any] struct {
	c  <-chan T
	V  T
	OK bool
}

// From is a case that receives from c.
func From[T any](c <-chan T) *Recv[T] { return &Recv[T]{c: c} }

func (r *Recv[T]) try() bool {
	select {
	case r.V, r.OK = <-r.c:
		return true
	default:
		return false
	}
}

func (r *Recv[T]) wait() reflect.SelectCase {
	return reflect.SelectCase{Dir: reflect.SelectRecv, Chan: reflect.ValueOf(r.c)}
}

func (r *Recv[T]) got(v reflect.Value, ok bool) {
	r.OK = ok
	if ok {
		r.V, _ = reflect.TypeAssert[T](v)
	}
}

// send is a send.
type send[T any] struct {
	c chan<- T
	v T
}

// To makes a case that sends to c what the function that it returns is given.
func To[T any](c chan<- T) func(v T) Case { return func(v T) Case { return &send[T]{c, v} } }

func (s *send[T]) try() bool {
	select {
	case s.c <- s.v:
		return true
	default:
		return false
	}
}

func (s *send[T]) wait() reflect.SelectCase {
	return reflect.SelectCase{Dir: reflect.SelectSend, Chan: reflect.ValueOf(s.c), Send: reflect.ValueOf(&s.v).Elem()}
}

func (s *send[T]) got(reflect.Value, bool) {}

// Select says which case was done, of several that could be one that the seed decides;
// -1 for the default, if there is one.
func Select(hasDefault bool, cases ...Case) int {
	Stop()
	order := make([]int, len(cases))
	for i := range order {
		order[i] = i
	}
	if len(cases) > 1 && now != nil {
		order = now.rand.Perm(len(cases))
	}
	for _, i := range order {
		if cases[i].try() {
			return i
		}
	}
	if hasDefault {
		return -1
	}
	all := make([]reflect.SelectCase, len(cases))
	for i, c := range cases {
		all[i] = c.wait()
	}
	i, v, ok := reflect.Select(all)
	cases[i].got(v, ok)
	Stop()
	return i
}

// Take receives from c.
func Take[T any](c <-chan T) T {
	r := From(c)
	Select(false, r)
	return r.V
}

// Put makes a function that sends to c.
func Put[T any](c chan<- T) func(v T) { return func(v T) { Select(false, To(c)(v)) } }

// Close closes c.
func Close[T any](c chan<- T) {
	Stop()
	close(c)
}
