// Package grpclock serves gRPC calls about one thing in turn, on all servers.
//
//	server := grpc.NewServer(grpc.ChainUnaryInterceptor(grpclock.Unary(locker, order)))
package grpclock

import (
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/redlock-go/redlock"
)

// Unary serves calls of one name in turn. name computes the name from the request. Calls for which
// it is "" need no lock. The handler's context ends with the lock.
//
// A call that does not get the lock is answered with a status:
//
//   - Aborted: another call has the name, or had it in the period of redlock.WithOncePer. A
//     RetryInfo says when to try again
//   - FailedPrecondition: the call that used up the period failed, with a RetryInfo for the rest of
//     the period. With redlock.WithRerun the call is served instead
//   - Unavailable: too few nodes vote now, with a RetryInfo, too
//   - InvalidArgument: the request makes a name that no lock can have
//   - Internal: the lock is set up wrongly
//   - Canceled or DeadlineExceeded: the call itself has ended
//
// It waits for nobody, unless you give redlock.WithWait. Then it waits for that long, or until the
// call's deadline.
func Unary(l *redlock.Locker, name func(ctx context.Context, request any) string, opts ...redlock.LockOption) grpc.UnaryServerInterceptor {
	return func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (response any, err error) {
		err = under(ctx, l, name(ctx, request), opts, func(ctx context.Context) (err error) {
			response, err = handler(ctx, request)
			return err
		})
		return response, err
	}
}

// Stream does what [Unary] does for a stream, and holds the lock until the stream ends. The name
// comes from what is known before the first message, such as the method and the metadata.
func Stream(l *redlock.Locker, name func(ctx context.Context, info *grpc.StreamServerInfo) string, opts ...redlock.LockOption) grpc.StreamServerInterceptor {
	return func(server any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
		return under(stream.Context(), l, name(stream.Context(), info), opts, func(ctx context.Context) error {
			return handler(server, &underLock{stream, ctx})
		})
	}
}

// underLock is a stream whose context ends with the lock.
type underLock struct {
	grpc.ServerStream
	ctx context.Context //nolint:containedctx // a stream has one
}

func (s *underLock) Context() context.Context { return s.ctx }

// under serves a call, and says what it says.
func under(ctx context.Context, l *redlock.Locker, name string, opts []redlock.LockOption, serve func(context.Context) error) (served error) {
	if name == "" {
		return serve(ctx)
	}
	began := false
	err := l.Do(ctx, name, func(ctx context.Context) error {
		began = true
		served = serve(ctx)
		return served
	}, slices.Concat([]redlock.LockOption{redlock.WithWait(0)}, opts)...)
	if began {
		return served // a lock that ended meanwhile has ended its context; hooks tell, too
	}
	return refusal(ctx, err)
}

// refusal is the status of a call that was not served. Its delays are advice to the client, and no deadlines.
func refusal(ctx context.Context, err error) error {
	wrong, _ := errors.AsType[*redlock.ConfigError](err)
	done, _ := errors.AsType[*redlock.DoneError](err)
	switch {
	case ctx.Err() != nil:
		return status.FromContextError(ctx.Err()).Err()
	case done != nil && done.Outcome.IsFailure():
		return retry(codes.FailedPrecondition, "the call that had the lock in this period failed", max(time.Second, done.RetryAfter))
	case done != nil:
		return retry(codes.Aborted, "another call had the lock in this period", max(time.Second, done.RetryAfter))
	case errors.Is(err, redlock.ErrHeld):
		return retry(codes.Aborted, "another call has the lock", time.Second)
	case wrong != nil && wrong.What == "name":
		return status.Error(codes.InvalidArgument, err.Error())
	case errors.Is(err, redlock.ErrConfig):
		return status.Error(codes.Internal, "the lock is set up wrongly")
	}
	after := time.Second
	if q, ok := errors.AsType[*redlock.QuorumError](err); ok {
		after = max(after, q.RetryAfter)
	}
	return retry(codes.Unavailable, "no lock can be given now", after)
}

func retry(code codes.Code, text string, after time.Duration) error {
	s, err := status.New(code, text).WithDetails(&errdetails.RetryInfo{RetryDelay: durationpb.New(after)})
	if err != nil {
		return status.Error(code, text)
	}
	return s.Err()
}
