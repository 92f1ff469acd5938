package grpclock_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	health "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/plugs/grpclock"
	"github.com/redlock-go/redlock/plugs/internal/outcome"
	"github.com/redlock-go/redlock/plugs/internal/outcome/outcometest"
	"github.com/redlock-go/redlock/redlocktest"
)

// recoverAs turns a panic into Internal, as the interceptor of a service does.
func recoverAs(err *error) {
	if p := recover(); p != nil {
		*err = status.Error(codes.Internal, fmt.Sprint(p))
	}
}

// caller makes one call to a new server, whose handler runs under l.
type caller func(t *testing.T, l *redlock.Locker, handler func(context.Context) error) error

var callers = map[string]caller{
	"unary": func(t *testing.T, l *redlock.Locker, handler func(context.Context) error) error {
		recovering := func(ctx context.Context, r any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (_ any, err error) {
			defer recoverAs(&err)
			return next(ctx, r)
		}
		server := grpc.NewServer(grpc.ChainUnaryInterceptor(recovering, grpclock.Unary(l, func(context.Context, any) string { return "ledger" })))
		client, stop := serve(server, service{check: func(ctx context.Context, _ string) error { return handler(ctx) }})
		defer stop()
		_, err := client.Check(t.Context(), &health.HealthCheckRequest{})
		return err
	},
	"stream": func(t *testing.T, l *redlock.Locker, handler func(context.Context) error) error {
		recovering := func(server any, s grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler) (err error) {
			defer recoverAs(&err)
			return next(server, s)
		}
		_, err := recv(open(t, l, bothWays, func(s grpc.ServerStream) error { return handler(s.Context()) }, grpc.ChainStreamInterceptor(recovering)))
		if errors.Is(err, io.EOF) {
			return nil
		}
		return err
	},
}

// In each cell the client gets the handler's own code, or Aborted with a retry if the verdict is Stopped. After any error,
// a retry on another Locker runs the handler again.
func TestOutcomes(t *testing.T) {
	own := map[outcometest.Act]codes.Code{
		outcometest.Succeeds: codes.OK, outcometest.Fails: codes.Unknown, outcometest.Stops: codes.Canceled, outcometest.Panics: codes.Internal,
	}
	for kind, call := range callers {
		for _, cell := range outcometest.Cells() {
			t.Run(kind+", "+cell.String(), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					stage := outcometest.NewStage(t, cell)
					err := call(t, stage.Locker, stage.Handle)
					if cell.Want == outcome.Stopped {
						requireRetry(t, codes.Aborted, err)
					} else {
						require.Equal(t, own[cell.Act], status.Code(err), "%v", err)
					}

					if err != nil {
						time.Sleep(time.Minute) // a quarantine
						require.NoError(t, call(t, stage.Successor, stage.Handle))
						require.Equal(t, 2, stage.Calls())
					}
				})
			})
		}
	}
}

func TestEachWayToGiveUpIsAborted(t *testing.T) {
	for way, giveUp := range map[string]func(context.Context) error{
		"cause":               context.Cause,
		"status of the error": func(ctx context.Context) error { return status.FromContextError(ctx.Err()).Err() },
		"status of the cause": func(ctx context.Context) error { return status.FromContextError(context.Cause(ctx)).Err() },
		"text of the error":   func(ctx context.Context) error { return status.Errorf(codes.Internal, "query: %v", ctx.Err()) },
		"wrapped status":      func(context.Context) error { return fmt.Errorf("stock: %w", status.Error(codes.Canceled, "")) },
	} {
		for kind, call := range callers {
			t.Run(kind+", "+way, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l, nodes := redlocktest.NewLocker(t, 1)
					requireRetry(t, codes.Aborted, call(t, l, func(ctx context.Context) error {
						nodes.At(0).Kill()
						<-ctx.Done()
						return giveUp(ctx)
					}))
				})
			})
		}
	}
}

func TestAClosedLockerInvitesARetry(t *testing.T) {
	l, _ := redlocktest.NewLocker(t, 1)
	require.NoError(t, l.Close())
	for _, call := range callers {
		requireRetry(t, codes.Unavailable, call(t, l, func(context.Context) error { return nil }))
	}
}

func TestAMisconfiguredLockIsExplainedOnlyInTheLog(t *testing.T) {
	l, _ := redlocktest.NewLocker(t, 1)
	log := outcometest.CaptureLog(t)
	intercept := grpclock.Unary(l, func(context.Context, any) string { return "order" }, redlock.WithTTL(time.Millisecond))
	_, err := intercept(t.Context(), nil, new(grpc.UnaryServerInfo), nil)
	require.ErrorIs(t, err, status.Error(codes.Internal, "the lock is misconfigured"))
	require.Contains(t, log.String(), "TTL")
}
