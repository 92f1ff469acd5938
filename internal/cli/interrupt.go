package cli

import (
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"syscall"
)

// interrupted is the end of a command by a signal, before it had a result.
type interrupted struct{ signal syscall.Signal }

func (i *interrupted) Error() string {
	return "ended by a signal (" + i.signal.String() + ") before there was a result"
}

// untilSignal is a context that ends with the first SIGINT or SIGTERM, so that what
// was started is ended, and what was written is taken away.
func untilSignal(parent context.Context) (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(parent)
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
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

// orInterrupted is err, or the signal that is behind it: what broke because a
// command was being ended is not why it ended.
func orInterrupted(ctx context.Context, err error) error {
	_, done := errors.AsType[exitError](err)
	by, ok := errors.AsType[*interrupted](context.Cause(ctx))
	if err == nil || done || !ok {
		return err
	}
	return by
}

// output is standard output as a command writes to it. A result that nobody could
// read is none, so the first error is kept for the exit status.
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

// checkOutput is the exit code of a command that printed its result, or not.
func (a *app) checkOutput(code int) int {
	if code != exitOK || a.out.err == nil {
		return code
	}
	a.flags.JSON = false // an object would go the same way
	return a.exit(&outputError{a.out.err})
}

// outputError is a result that could not be written.
type outputError struct{ err error }

func (e *outputError) Error() string { return "the result could not be written: " + e.err.Error() }
func (e *outputError) Unwrap() error { return e.err }
