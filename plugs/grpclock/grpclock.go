// Package grpclock has gRPC interceptors that hold a distributed lock, so that calls for the same resource never run at
// once on any server.
//
//	server := grpc.NewServer(grpc.ChainUnaryInterceptor(grpclock.Unary(locker, order)))
package grpclock

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/plugs/internal/outcome"
)

// Unary returns an interceptor that serves each call under the lock whose name the function name returns. Calls with an
// empty name are served without a lock. A call does not wait for a holder unless opts include [redlock.WithWait] or
// [redlock.WithHolderWait]; it then waits at most until its deadline.
//
// The handler's context is cancelled when the lock is lost or the Locker shuts down. If the handler then returns the
// context's error or cause, wrapped or as a status, the client gets Aborted with a RetryInfo. A response or any other
// error is passed on unchanged. After a panic the lock is released and the panic continues.
//
// A call that does not acquire the lock gets one of these codes:
//
//   - Aborted, with a RetryInfo: another call holds the lock, or held it in the period of [redlock.WithOncePer]
//   - FailedPrecondition, with a RetryInfo for the rest of the period: the call that used up the period failed, or its
//     outcome was not recorded. With [redlock.WithRerun] the call is served instead
//   - Unavailable, with a RetryInfo: too few nodes vote, or the Locker is closed
//   - InvalidArgument: the lock's name is invalid
//   - Internal: the lock is misconfigured. The reason goes to slog's default logger
//   - Canceled or DeadlineExceeded: the call's own context is done
func Unary(l *redlock.Locker, name func(ctx context.Context, request any) string, opts ...redlock.LockOption) grpc.UnaryServerInterceptor {
	return func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (response any, err error) {
		name := name(ctx, request)
		if name == "" {
			return handler(ctx, request)
		}

		err = under(ctx, l, name, opts, func(ctx context.Context) (err error) {
			response, err = handler(ctx, request)
			return err
		})
		return response, err
	}
}

// Stream is [Unary] for streams, and holds the lock until the stream ends. The function name sees only what is known
// before the first message, such as the method and the metadata.
//
// When the lock is lost, Recv and Send return Aborted, even if they are blocked, and the stream then ends with Aborted
// whatever the handler returns. SendAndClose still delivers its response, since the work is done, unless a Recv was
// aborted. A handler that returns nil without an aborted Recv or Send has succeeded, so one that gives up because of
// its context must return the context's error.
//
// An aborted Recv or Send stays blocked in the background until the stream ends. An earlier interceptor that wraps the
// stream must therefore guard its own state, such as counters, with a mutex.
func Stream(l *redlock.Locker, name func(ctx context.Context, info *grpc.StreamServerInfo) string, opts ...redlock.LockOption) grpc.StreamServerInterceptor {
	return func(server any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
		name := name(stream.Context(), info)
		if name == "" {
			return handler(server, stream)
		}

		return under(stream.Context(), l, name, opts, func(ctx context.Context) error {
			lease, _ := redlock.FromContext(ctx)
			locked := &lockedStream{ServerStream: stream, ctx: ctx, held: lease.Context(), oneResponse: info.IsClientStream && !info.IsServerStream}

			err := handler(server, locked)
			if locked.refused.Load() { // the handler may have swallowed the error, or taken it for the end of the stream
				return stopped()
			}
			return err
		})
	}
}

// under serves a call while it holds the lock, and returns the call's status.
func under(ctx context.Context, l *redlock.Locker, name string, opts []redlock.LockOption, serve func(context.Context) error) error {
	result := outcome.Run(ctx, l, name, func(ctx context.Context) error {
		err := serve(ctx)
		// outcome.Run cannot recognise a cancellation that the handler has turned into a status.
		if loss := outcome.Loss(ctx); loss != nil && isCancellation(err, loss) {
			return loss
		}
		return err
	}, slices.Concat([]redlock.LockOption{redlock.WithWait(0)}, opts)...)

	switch result.Verdict {
	case outcome.NotBegun:
		return refusal(ctx, result.Err)
	case outcome.Stopped:
		return stopped()
	}
	return result.Err
}

// isCancellation reports whether err is a status made of the error or the cause of a context that loss has ended. A
// status keeps no chain of errors, only a code and a text.
func isCancellation(err, loss error) bool {
	s := status.Convert(err)
	return s.Code() == codes.Canceled || strings.HasSuffix(s.Message(), context.Canceled.Error()) || strings.HasSuffix(s.Message(), loss.Error())
}

// stopped returns the status of a call that lost its lock before it finished.
func stopped() error { return retry(codes.Aborted, "the call's lock has ended", time.Second) }

// refusal returns the status of a call that was not served. Its delays are advice to the client, not deadlines.
func refusal(ctx context.Context, err error) error {
	wrong, _ := errtype.As[*redlock.ConfigError](err)
	done, _ := errtype.As[*redlock.DoneError](err)
	switch {
	case ctx.Err() != nil: // first, so that a call that has ended is not invited to retry
		return status.FromContextError(ctx.Err()).Err()
	case done != nil && done.Outcome == redlock.RunLost: // IsFailure includes it, but the call may have succeeded
		return retry(codes.FailedPrecondition, "the call that held the lock in this period may have finished, but no outcome was recorded", max(time.Second, done.RetryAfter))
	case done != nil && done.Outcome.IsFailure():
		return retry(codes.FailedPrecondition, "the call that held the lock in this period failed", max(time.Second, done.RetryAfter))
	case done != nil:
		return retry(codes.Aborted, "another call held the lock in this period", max(time.Second, done.RetryAfter))
	case errors.Is(err, redlock.ErrHeld):
		return retry(codes.Aborted, "another call holds the lock", time.Second)
	case wrong != nil && wrong.What == "name":
		return status.Error(codes.InvalidArgument, err.Error())
	case errors.Is(err, redlock.ErrConfig):
		return status.Error(codes.Internal, outcome.ReportMisconfigured(err))
	}

	after := time.Second
	if q, ok := errtype.As[*redlock.QuorumError](err); ok {
		after = max(after, q.RetryAfter)
	}
	return retry(codes.Unavailable, "the lock is temporarily unavailable", after)
}

func retry(code codes.Code, text string, after time.Duration) error {
	s, err := status.New(code, text).WithDetails(&errdetails.RetryInfo{RetryDelay: durationpb.New(after)})
	if err != nil {
		return status.Error(code, text)
	}
	return s.Err()
}
