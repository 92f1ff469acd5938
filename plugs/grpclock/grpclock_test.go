package grpclock_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	health "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/plugs/grpclock"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestMain(m *testing.M) { testmain.Run(m) }

// service is a health service, since that has both kinds of call.
type service struct {
	health.UnimplementedHealthServer
	check func(ctx context.Context, of string) error
}

func (s service) Check(ctx context.Context, r *health.HealthCheckRequest) (*health.HealthCheckResponse, error) {
	return &health.HealthCheckResponse{Status: health.HealthCheckResponse_SERVING}, s.check(ctx, r.GetService())
}

func (s service) Watch(r *health.HealthCheckRequest, stream health.Health_WatchServer) error {
	if err := stream.Send(&health.HealthCheckResponse{}); err != nil {
		return err
	}
	return s.check(stream.Context(), r.GetService())
}

// serve gives a client of a server, and what ends both.
func serve(server *grpc.Server, s service) (health.HealthClient, func()) {
	health.RegisterHealthServer(server, s)
	listener := bufconn.Listen(1 << 16)
	go server.Serve(listener)
	conn, err := grpc.NewClient("passthrough:", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))
	if err != nil {
		panic(err)
	}
	return health.NewHealthClient(conn), func() {
		_ = conn.Close()
		server.Stop()
	}
}

func ExampleUnary() {
	ctx := context.Background()
	locker, err := redlock.New(redlocktest.NewNodes(3).Nodes()) // in a service: redlock.ParseNodes
	if err == nil {
		err = locker.InitForce(ctx) // only for nodes that a test has made
	}
	if err != nil {
		panic(err)
	}
	defer locker.Close()

	perService := func(_ context.Context, request any) string {
		if r, ok := request.(*health.HealthCheckRequest); ok {
			return "service:" + r.GetService()
		}
		return "" // others need no lock
	}
	server := grpc.NewServer(grpc.ChainUnaryInterceptor(grpclock.Unary(locker, perService)))

	client, stop := serve(server, service{check: func(_ context.Context, of string) error {
		fmt.Println("checking", of)
		return nil
	}})
	defer stop()

	_, err = client.Check(ctx, &health.HealthCheckRequest{Service: "shop"})
	fmt.Println(err)
	// Output:
	// checking shop
	// <nil>
}

// requireRetry says that an answer has a code and tells when to try again.
func requireRetry(t *testing.T, want codes.Code, err error) {
	t.Helper()
	require.Equal(t, want, status.Code(err), "%v", err)
	require.Len(t, status.Convert(err).Details(), 1)
	require.GreaterOrEqual(t, status.Convert(err).Details()[0].(*errdetails.RetryInfo).GetRetryDelay().GetSeconds(), int64(1))
}

// Unary runs a handler under the lock that its request names, or under none for an empty name. A held lock gives Aborted,
// a name that is too long InvalidArgument, and a lost quorum Unavailable.
func TestUnary(t *testing.T) {
	l, nodes := redlocktest.NewLocker(t, 3)
	began, end := make(chan struct{}), make(chan struct{})
	server := grpc.NewServer(grpc.UnaryInterceptor(grpclock.Unary(l, func(_ context.Context, r any) string { return r.(*health.HealthCheckRequest).GetService() })))
	client, stop := serve(server, service{check: func(ctx context.Context, of string) error {
		if of == "slow" {
			began <- struct{}{}
			<-end
		}
		if _, held := redlock.FromContext(ctx); held != (of != "") {
			return status.Error(codes.DataLoss, "the lock is not in the context")
		}
		return nil
	}})
	defer stop()
	check := func(of string) error {
		_, err := client.Check(t.Context(), &health.HealthCheckRequest{Service: of})
		return err
	}

	// While one call holds its lock, only calls for that lock are refused.
	first := make(chan error)
	go func() { first <- check("slow") }()
	<-began
	requireRetry(t, codes.Aborted, check("slow"))
	require.NoError(t, check("other"))
	require.NoError(t, check(""))
	require.Equal(t, codes.InvalidArgument, status.Code(check(strings.Repeat("x", 5000))))
	close(end)
	require.NoError(t, <-first)

	// Without a majority of the nodes, the client is told to come back.
	for i := range 2 {
		nodes.At(i).Kill()
	}
	requireRetry(t, codes.Unavailable, check("other"))
}

// Stream holds the lock while the handler runs, so a second stream gets Aborted. The first gets the handler's own status.
func TestStream(t *testing.T) {
	l, _ := redlocktest.NewLocker(t, 3)
	end := make(chan struct{})
	server := grpc.NewServer(grpc.StreamInterceptor(grpclock.Stream(l, func(_ context.Context, info *grpc.StreamServerInfo) string { return info.FullMethod })))
	client, stop := serve(server, service{check: func(ctx context.Context, of string) error {
		<-end
		if lease, held := redlock.FromContext(ctx); !held || lease.Names()[0] != health.Health_Watch_FullMethodName {
			return status.Error(codes.DataLoss, "the lock is not in the context")
		}
		return status.Error(codes.OutOfRange, "the end")
	}})
	defer stop()
	watch := func() health.Health_WatchClient {
		stream, err := client.Watch(t.Context(), &health.HealthCheckRequest{})
		require.NoError(t, err)
		return stream
	}

	first := watch()
	_, err := first.Recv()
	require.NoError(t, err)
	_, err = watch().Recv()
	requireRetry(t, codes.Aborted, err)

	close(end)
	_, err = first.Recv()
	require.Equal(t, codes.OutOfRange, status.Code(err))
}

// A client whose call has ended is told that, not that another call holds the lock.
func TestUnary_ACancelledCallGetsCanceled(t *testing.T) {
	l, _ := redlocktest.NewLocker(t, 3)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := grpclock.Unary(l, func(context.Context, any) string { return "x" })(ctx, nil, nil,
		func(context.Context, any) (any, error) { panic("must not run") })
	require.Equal(t, codes.Canceled, status.Code(err))
}

func TestUnary_ASecondCallInThePeriodIsAborted(t *testing.T) {
	l, _ := redlocktest.NewLocker(t, 3)
	call := grpclock.Unary(l, func(context.Context, any) string { return "x" }, redlock.WithOncePer(time.Hour))
	handler := func(context.Context, any) (any, error) { return "done", nil }
	_, err := call(t.Context(), nil, nil, handler)
	require.NoError(t, err)
	_, err = call(t.Context(), nil, nil, handler)
	requireRetry(t, codes.Aborted, err)
	require.Equal(t, time.Hour, status.Convert(err).Details()[0].(*errdetails.RetryInfo).GetRetryDelay().AsDuration().Round(time.Hour))
}

func TestASkipAfterALostCallClaimsNoFailure(t *testing.T) {
	l, _ := redlocktest.NewLocker(t, 3)
	lease, err := l.Acquire(t.Context(), "x", redlock.WithOncePer(time.Hour))
	require.NoError(t, err)
	require.NoError(t, l.Break(t.Context(), "x", lease.Token()))
	require.ErrorIs(t, lease.Extend(t.Context(), time.Second), redlock.ErrLost)

	call := grpclock.Unary(l, func(context.Context, any) string { return "x" }, redlock.WithOncePer(time.Hour))
	_, err = call(t.Context(), nil, nil, nil)
	requireRetry(t, codes.FailedPrecondition, err)
	require.ErrorContains(t, err, "may have finished")
}

func TestASkipAfterAFailedCallSaysSo(t *testing.T) {
	l, _ := redlocktest.NewLocker(t, 3)
	call := grpclock.Unary(l, func(context.Context, any) string { return "x" }, redlock.WithOncePer(time.Hour))
	handler := func(context.Context, any) (any, error) { return nil, status.Error(codes.DataLoss, "a secret") }
	_, err := call(t.Context(), nil, nil, handler)
	require.Equal(t, codes.DataLoss, status.Code(err))
	_, err = call(t.Context(), nil, nil, handler)
	requireRetry(t, codes.FailedPrecondition, err)
	require.NotContains(t, err.Error(), "secret", "the error of another client's call")
}
