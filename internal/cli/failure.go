package cli

import (
	"errors"
	"fmt"
	"strings"

	"github.com/redlock-go/redlock"
)

// failureJSON is what --json prints where there is no result: one shape for
// every command.
type failureJSON struct {
	Error failure `json:"error"`
}

type failure struct {
	Kind   string `json:"kind"` // usage, lost, held, done, no_quorum, config, interrupted or failed
	Text   string `json:"text"`
	Status int    `json:"status"` // of the process

	Outcome redlock.Outcome `json:"outcome,omitempty"` // with the kind done: how the run in the way ended
	Holder  string          `json:"holder,omitempty"`  // with the kind held: the label, if it is known
	Nodes   []nodeJSON      `json:"nodes,omitempty"`   // with the kind lost: the error of each node that did not count
}

// rewordedError is an error of the library in the command's words. It keeps its kind and exit code.
type rewordedError struct {
	text string
	err  error
}

func (e *rewordedError) Error() string { return e.text }
func (e *rewordedError) Unwrap() error { return e.err }

// exit prints an error and gives its code.
func (a *app) exit(err error) int {
	if err == nil {
		return exitOK
	}
	if done, ok := errors.AsType[exitError](err); ok {
		return int(done)
	}
	f := failureOf(err)
	a.fail(f)
	return f.Status
}

// fail says why there is no result: a line, or one object where the result would
// be. The standard output of run is its command's, so there the object goes to
// the other stream.
func (a *app) fail(f failure) {
	f.Text += a.passwordHint(f.Text)
	line := strings.ReplaceAll(f.Text, "\n", "; ") // errors.Join gives each error a line
	switch {
	case !a.flags.JSON:
		fmt.Fprintln(a.stderr, "redlock:", line)
	case a.dashes:
		_ = encodeJSON(a.errs, failureJSON{f}, "  ")
	default:
		if err := a.printJSON(failureJSON{f}); err != nil { // then on the stream that may still be read
			fmt.Fprintln(a.stderr, "redlock:", line)
		}
	}
}

// failureOf is what an error is called, and its exit code.
func failureOf(err error) failure {
	f := failure{Kind: "failed", Text: strings.TrimPrefix(err.Error(), "redlock: "), Status: exitFailed}
	_, usage := errors.AsType[*usageError](err)
	by, signaled := errors.AsType[*interrupted](err)
	switch {
	case signaled:
		f.Kind, f.Status = "interrupted", exitSignal+int(by.signal)
	case usage:
		f.Kind, f.Status = "usage", exitUsage
	case errors.Is(err, redlock.ErrLost):
		f.Kind, f.Status, f.Nodes = "lost", exitLost, lostNodes(err)
	case errors.Is(err, redlock.ErrDone):
		f.Kind, f.Status = "done", exitHeld
	case errors.Is(err, redlock.ErrHeld):
		f.Kind, f.Status = "held", exitHeld
		if q, ok := errors.AsType[*redlock.QuorumError](err); ok {
			f.Holder = q.Holder
		}
	case errors.Is(err, redlock.ErrNoQuorum):
		f.Kind, f.Status = "no_quorum", exitNoQuorum
	case errors.Is(err, redlock.ErrConfig):
		f.Kind, f.Status = "config", exitConfig
	}
	return f
}

// lostNodes returns what the nodes answered to a lease that was lost.
func lostNodes(err error) (nodes []nodeJSON) {
	lost, ok := errors.AsType[*redlock.LostError](err)
	if !ok {
		return nil
	}
	for _, one := range lost.Nodes.WrappedErrors() {
		if e, ok := errors.AsType[*redlock.NodeError](one); ok {
			nodes = append(nodes, nodeJSON{Node: e.Node, Error: e.Err.Error()})
		}
	}
	return nodes
}
