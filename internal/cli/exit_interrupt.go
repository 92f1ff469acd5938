package cli

import (
	"context"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/redlock-go/redlock/internal/core/errtype"
)

// This file handles two ways in which a subcommand ends without a result: a signal, and a failed write to the standard
// output. The signals of run and elect are handled by package supervise.

// interrupted is the error of a command that a signal ended before it had a result.
type interrupted struct{ signal syscall.Signal }

func (i *interrupted) Error() string {
	return "ended by a signal (" + i.signal.String() + ") before there was a result"
}

// untilSignal returns a context that is cancelled by the first SIGINT or SIGTERM, or by one of more, so that the command
// can clean up.
func untilSignal(parent context.Context, more ...os.Signal) (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(parent)
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, append(more, os.Interrupt, syscall.SIGTERM)...)

	go func() {
		select {
		case s := <-signals:
			cancel(&interrupted{s.(syscall.Signal)})
		case <-ctx.Done():
		}
	}()

	return ctx, func() {
		signal.Stop(signals)
		cancel(nil)
	}
}

// orInterrupted returns the signal that cancelled ctx in place of err, since a failure during shutdown is only a
// consequence. It returns err unchanged if there was no signal, or if err is nil or an exitError.
func orInterrupted(ctx context.Context, err error) error {
	_, done := errtype.As[exitError](err)
	by, ok := errtype.As[*interrupted](context.Cause(ctx))
	if err == nil || done || !ok {
		return err
	}
	return by
}

// output wraps the standard output and remembers the first write error, so that a command whose result was not
// delivered does not exit with 0.
type output struct {
	w   io.Writer
	err error
}

func (o *output) Write(p []byte) (int, error) {
	n, err := o.w.Write(p)
	if o.err == nil {
		o.err = err
	}
	return n, err
}

// checkOutput returns code, or reports a failure if code is 0 but the result could not be written.
func (a *app) checkOutput(code int) int {
	if code != exitOK || a.out.err == nil {
		return code
	}

	a.flags.JSON = false // JSON would go to the same broken stream
	return a.exit(&outputError{a.out.err})
}

// outputError reports that a result could not be written.
type outputError struct{ err error }

func (e *outputError) Error() string { return "the result could not be written: " + e.err.Error() }
func (e *outputError) Unwrap() error { return e.err }
