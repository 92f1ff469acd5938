package fenceredis

import (
	"context"
	"errors"
	"fmt"

	"github.com/redis/go-redis/v9"
)

// once is a command that the client never retries. By default it resends a command whose reply was lost, which would
// run the command twice.
type once struct{ *redis.Cmd }

// processor is a client that runs any command.
type processor interface {
	Process(ctx context.Context, cmd redis.Cmder) error
}

// sendOnce runs cmd without retries, and stores the result in it. The argument at the index token is the fencing token.
func sendOnce(ctx context.Context, c processor, cmd *redis.Cmd, token int) {
	guard := &writtenOnce{cmd: cmd, text: fmt.Sprint(cmd.Args()[token])}
	if _, asks := any(cmd).(interface{ NoRetry() bool }); !asks {
		cmd.Args()[token] = guard
	}

	if err := c.Process(ctx, once{cmd}); errors.Is(err, errNotResent) && guard.cause != nil {
		cmd.SetErr(guard.cause)
	}
}

// NoRetry tells go-redis 9.19 and newer not to resend the command.
func (once) NoRetry() bool { return true }

// Clone is for the versions of go-redis that copy commands. Only they have the method that it calls.
func (c once) Clone() redis.Cmder {
	return once{any(c.Cmd).(interface{ Clone() redis.Cmder }).Clone().(*redis.Cmd)}
}

var errNotResent = errors.New("fenceredis: the command failed or its reply was lost, and it was not sent again: check whether it ran before you repeat it")

// writtenOnce is an argument that stops the retries of a go-redis that does not ask NoRetry. go-redis encodes the
// arguments anew for each try, and gives up if one of them cannot be encoded.
type writtenOnce struct {
	cmd     *redis.Cmd
	text    string
	written bool
	cause   error // why the last try failed; only a Cluster client and a Ring let that be seen
}

// MarshalBinary returns the argument for the first try, and for one that follows a Cluster's redirection, after which
// nothing has run.
func (w *writtenOnce) MarshalBinary() ([]byte, error) {
	w.cause = w.cmd.Err()
	redirected := redis.HasErrorPrefix(w.cause, "MOVED ") || redis.HasErrorPrefix(w.cause, "ASK ")
	if w.written && !redirected {
		// The error does not wrap the cause: after a server's error, go-redis would keep the half-written connection.
		return nil, errNotResent
	}

	w.written = true
	w.cmd.SetErr(nil)
	return []byte(w.text), nil
}

// String is what hooks print for the argument.
func (w *writtenOnce) String() string { return w.text }
