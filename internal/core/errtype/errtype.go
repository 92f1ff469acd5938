// Package errtype finds an error by its type. It stands in for errors.AsType, which Go 1.25 lacks.
package errtype

import "errors"

// As returns the first error of type E in the tree of err, as [errors.As] finds it.
func As[E error](err error) (found E, ok bool) {
	if err == nil { // the usual case, which must not allocate
		// nil is the usual case. It returns before target is declared, because errors.As moves target to the heap.
		return found, false
	}

	var target E
	ok = errors.As(err, &target)
	return target, ok
}
