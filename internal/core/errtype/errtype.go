// Package errtype finds an error by its type. It stands in for errors.AsType, which Go 1.25 lacks.
package errtype

import "errors"

// As returns the first error of type E in the tree of err, as [errors.As] finds it.
func As[E error](err error) (found E, ok bool) {
	// The usual case must not allocate, so it returns before the declaration of target, which escapes to the heap.
	if err == nil {
		return found, false
	}

	var target E
	ok = errors.As(err, &target)
	return target, ok
}
