package redlock

import (
	"errors"
	"slices"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/errtype"
)

// This file lets the error of a call that takes no lock match what an acquire's matches for the same faults of the
// nodes. It only adds: the error keeps its text, and all that it matches by itself.

// quorumRule is how many of n nodes a call needs.
type quorumRule struct{ n, need int }

// majority is the rule of an acquire.
func (l *Locker) majority() quorumRule { return quorumRule{len(l.nodes.Voters), l.nodes.Majority} }

// everyNode is the rule of a change of the nodes, and of a new deployment. Init returns no error for a minority that it can
// spare, so its errors follow this rule too.
func (l *Locker) everyNode() quorumRule { return quorumRule{len(l.nodes.Voters), len(l.nodes.Voters)} }

// withKinds returns err, which may be nil, with the kinds that follow from the nodes' errors in it. As for an acquire
// (withoutQuorum), that is ErrConfig if the misconfigured nodes alone are too many, and otherwise ErrNoQuorum if all
// failed nodes are.
func (r quorumRule) withKinds(err error) error {
	nodes := nodeErrorsIn(err)
	failed := len(nodes.WrappedErrors())
	mayFail := r.n - r.need
	if failed <= mayFail {
		return err
	}

	misconfigured := 0
	var kind diag.Kind
	for _, one := range nodes.Errors {
		if hidden, ok := errtype.As[hiddenConfigError](one); ok {
			misconfigured++
			kind |= hidden.kind
		}
	}

	isConfig := misconfigured > mayFail
	if isConfig {
		config := kind.Wrong("nodes", "", "misconfigured")
		if q, ok := err.(*QuorumError); ok { //nolint:errorlint // the result must keep this type, which callers may assert
			q.config = config
		} else {
			err = alsoMatching(err, config)
		}
	}

	// A call that needs every node may meet both: one node is misconfigured, and another is down.
	isOutage := !isConfig || failed-misconfigured > mayFail
	if isOutage && !errors.Is(err, ErrNoQuorum) {
		err = alsoMatching(err, &QuorumError{N: r.n, Need: r.need, Granted: max(0, r.n-failed), Failed: min(r.n, failed), Nodes: nodes})
	}
	return err
}

// nodeErrorsIn returns the nodes' errors in err, or nil if it has none.
func nodeErrorsIn(err error) *multierror.Error {
	if all, ok := errtype.As[*multierror.Error](err); ok {
		return all
	}
	if one, ok := errtype.As[*NodeError](err); ok {
		return &multierror.Error{Errors: []error{one}, ErrorFormat: listErrors}
	}
	return nil
}

// withSealMismatch returns err, which may be nil, with the error of a node that is sealed for other settings, if there is
// one. It is for calls that need the deployment's settings, where one such node is enough, as for an acquire.
func (l *Locker) withSealMismatch(err error) error {
	mismatch := l.nodes.Deployment.SealMismatch()
	if err == nil || mismatch == nil || errors.Is(err, ErrSealed) {
		return err
	}
	return alsoMatching(err, mismatch)
}

// alsoMatching returns an error that reads as err, and matches both err and also.
func alsoMatching(err, also error) error {
	list, isList := err.(*multierror.Error) //nolint:errorlint // the result must keep this type, which callers may assert
	if !isList {
		return &widenedError{err, also}
	}

	// A list matches what its entries do. The last one takes the kind, so that errors.As still prefers the nodes' own
	// details. It is copied, since also may contain the list.
	entries := slices.Clone(list.Errors)
	last, _ := errtype.As[*NodeError](entries[len(entries)-1]) // appendNode makes every list
	entries[len(entries)-1] = &NodeError{Node: last.Node, Op: last.Op, Err: &widenedError{last.Err, also}}
	return &multierror.Error{Errors: entries, ErrorFormat: list.ErrorFormat}
}

type widenedError struct{ err, also error }

func (e *widenedError) Error() string { return e.err.Error() }

// Unwrap has err first, so that errors.As prefers its details.
func (e *widenedError) Unwrap() []error { return []error{e.err, e.also} }
