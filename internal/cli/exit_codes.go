package cli

import (
	"errors"
	"fmt"
	"strings"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/errtype"
)

// This file turns the error of a subcommand into a message and an exit code.

// failureJSON is what --json prints instead of a result. It has the same shape for every command.
type failureJSON struct {
	Error failure `json:"error"`
}

type failure struct {
	Kind   string `json:"kind"` // usage, lost, held, done, no_quorum, config, interrupted or failed
	Text   string `json:"text"`
	Status int    `json:"status"` // the exit code

	Outcome redlock.Outcome `json:"outcome,omitempty"` // for the kind done: how the earlier run ended
	Holder  string          `json:"holder,omitempty"`  // for the kind held: the holder's label, if known
	Nodes   []nodeJSON      `json:"nodes,omitempty"`   // for the kind lost: the error of each node that did not renew
}

// rewordedError replaces the text of a library error, and keeps its kind and exit code.
type rewordedError struct {
	text string
	err  error
}

func (e *rewordedError) Error() string { return e.text }
func (e *rewordedError) Unwrap() error { return e.err }

// exit prints err, unless it is an exitError, and returns its exit code. It also prints what [app.fail] has held back.
func (a *app) exit(err error) int {
	defer a.finalError.WriteTo(a.errs) //nolint:errcheck // a failed write to stderr cannot be reported

	if err == nil {
		return exitOK
	}
	if done, ok := errtype.As[exitError](err); ok {
		return int(done)
	}

	f := failureOf(err)
	a.fail(f)
	return f.Status
}

// fail prints a failure: as a line on stderr, or with --json as an object on stdout. In run and elect, stdout belongs
// to the command, so the object goes to stderr. All that goes to stderr is held back until [app.exit].
func (a *app) fail(f failure) {
	f.Text += a.passwordHint(f.Text)
	line := strings.ReplaceAll(f.Text, "\n", "; ") // errors.Join puts each error on its own line

	switch {
	case !a.flags.JSON:
		a.sayLast(line)
	case a.asyncStderr != nil: // only run and elect have this stream
		_ = encodeJSON(&a.finalError, failureJSON{f}, "  ")
	default:
		if err := a.printJSON(failureJSON{f}); err != nil { // stdout is broken, but stderr may work
			a.sayLast(line)
		}
	}
}

// sayLast holds back the line of an error until [app.exit]. A subcommand's Locker logs until it is closed, and the error
// has to be the last line.
func (a *app) sayLast(text string) { fmt.Fprintln(lineWriter{&a.finalError}, "redlock:", text) }

// failureOf classifies err, and determines its exit code.
func failureOf(err error) failure {
	f := failure{Kind: "failed", Text: strings.TrimPrefix(err.Error(), "redlock: "), Status: exitFailed}
	_, usage := errtype.As[*usageError](err)
	by, signaled := errtype.As[*interrupted](err)

	switch {
	case signaled:
		f.Kind = "interrupted"
		f.Status = exitSignal + int(by.signal)
	case usage:
		f.Kind = "usage"
		f.Status = exitUsage
	case errors.Is(err, redlock.ErrLost):
		f.Kind = "lost"
		f.Status = exitLost
		f.Nodes = lostNodes(err)
	case errors.Is(err, redlock.ErrDone):
		f.Kind = "done"
		f.Status = exitHeld
	case errors.Is(err, redlock.ErrHeld):
		f.Kind = "held"
		f.Status = exitHeld
		if q, ok := errtype.As[*redlock.QuorumError](err); ok {
			f.Holder = q.Holder
		}
	case errors.Is(err, redlock.ErrNoQuorum):
		f.Kind = "no_quorum"
		f.Status = exitNoQuorum
	case errors.Is(err, redlock.ErrConfig):
		f.Kind = "config"
		f.Status = exitConfig
	}

	return f
}

// lostNodes returns the nodes' errors from a [redlock.LostError].
func lostNodes(err error) (nodes []nodeJSON) {
	lost, ok := errtype.As[*redlock.LostError](err)
	if !ok {
		return nil
	}

	for _, one := range lost.Nodes.WrappedErrors() {
		if e, ok := errtype.As[*redlock.NodeError](one); ok {
			nodes = append(nodes, nodeJSON{Node: e.Node, Error: e.Err.Error()})
		}
	}
	return nodes
}
