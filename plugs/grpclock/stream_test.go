package grpclock_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/plugs/grpclock"
	"github.com/redlock-go/redlock/redlocktest"
)

var (
	bothWays = grpc.StreamDesc{StreamName: "Write", ClientStreams: true, ServerStreams: true}
	upload   = grpc.StreamDesc{StreamName: "Write", ClientStreams: true}
)

func ledger(context.Context, *grpc.StreamServerInfo) string { return "ledger" }

// open serves handler under the lock, behind the interceptors of opts, and returns a client's stream to it.
func open(t *testing.T, l *redlock.Locker, desc grpc.StreamDesc, handler func(grpc.ServerStream) error, opts ...grpc.ServerOption) grpc.ClientStream {
	desc.Handler = func(_ any, s grpc.ServerStream) error { return handler(s) }
	server := grpc.NewServer(append(opts, grpc.ChainStreamInterceptor(grpclock.Stream(l, ledger)))...)
	server.RegisterService(&grpc.ServiceDesc{ServiceName: "Ledger", Streams: []grpc.StreamDesc{desc}}, nil)
	listener := bufconn.Listen(1 << 16)
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	conn, err := grpc.NewClient("passthrough:", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	t.Cleanup(cancel)
	stream, err := conn.NewStream(ctx, &desc, "/Ledger/Write")
	require.NoError(t, err)
	return stream
}

func recv(s interface{ RecvMsg(m any) error }) (string, error) {
	entry := new(wrapperspb.StringValue)
	err := s.RecvMsg(entry)
	return entry.GetValue(), err
}

// echoing is the usual handler of a stream, which never looks at its context.
func echoing(s grpc.ServerStream) error {
	for {
		entry, err := recv(s)
		if err == nil {
			err = s.SendMsg(wrapperspb.String(entry))
		}
		if err != nil {
			return err
		}
	}
}

// inFront returns an interceptor that wraps the stream before the lock does.
func inFront(wrap func(grpc.ServerStream) grpc.ServerStream) grpc.ServerOption {
	return grpc.ChainStreamInterceptor(func(server any, s grpc.ServerStream, _ *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
		return handler(server, wrap(s))
	})
}

type withContext struct {
	grpc.ServerStream
	ctx context.Context
}

func (s withContext) Context() context.Context { return s.ctx }

func TestABlockedRecvEndsWithTheLock(t *testing.T) {
	for name, handler := range map[string]func(grpc.ServerStream) error{
		"returns the error":  echoing,
		"swallows the error": func(s grpc.ServerStream) error { _ = echoing(s); return nil },
		"hides the error":    func(s grpc.ServerStream) error { return status.Error(codes.Internal, echoing(s).Error()) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, nodes := redlocktest.NewLocker(t, 1)
				stream := open(t, l, bothWays, handler, inFront(func(s grpc.ServerStream) grpc.ServerStream {
					ctx, cancel := context.WithTimeout(s.Context(), time.Second) // ends first, and stops no Recv
					t.Cleanup(cancel)
					return withContext{s, ctx}
				}))

				// The context in front has long ended, and the stream still works.
				time.Sleep(time.Minute)
				require.NoError(t, stream.SendMsg(wrapperspb.String("entry")))
				entry, err := recv(stream)
				require.NoError(t, err)
				require.Equal(t, "entry", entry)

				// The handler is blocked in its next Recv when the lock is lost.
				nodes.At(0).Forget()
				forgot := time.Now()
				_, err = recv(stream)
				requireRetry(t, codes.Aborted, err)
				require.LessOrEqual(t, time.Since(forgot), 10*time.Second, "the TTL")
			})
		})
	}
}

func TestABlockedSendEndsWithTheLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1)
		ended := make(chan error, 1)
		stream := open(t, l, bothWays, func(s grpc.ServerStream) error {
			for {
				if err := s.SendMsg(wrapperspb.String(strings.Repeat("x", 1<<15))); err != nil {
					ended <- err
					return err
				}
			}
		})

		synctest.Wait() // the client reads nothing
		require.NoError(t, l.Close())
		requireRetry(t, codes.Aborted, <-ended)

		var err error
		for err == nil {
			_, err = recv(stream)
		}
		requireRetry(t, codes.Aborted, err)
	})
}

func TestNothingIsSentWithoutTheLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1)
		stream := open(t, l, bothWays, func(s grpc.ServerStream) error {
			_ = l.Close()
			_ = s.SendMsg(wrapperspb.String("late"))
			synctest.Wait()
			return nil
		})
		_, err := recv(stream)
		requireRetry(t, codes.Aborted, err)
	})
}

// The response to an upload stands if the handler had read all of it, and only then.
func TestUploadThatLosesItsLock_KeepsItsResponseOnlyIfFullyRead(t *testing.T) {
	const fullyRead, stillReading = true, false
	for _, whole := range []bool{fullyRead, stillReading} {
		synctest.Test(t, func(t *testing.T) {
			l, _ := redlocktest.NewLocker(t, 1)
			sent := make(chan error, 1)
			stream := open(t, l, upload, func(s grpc.ServerStream) error {
				_, _ = recv(s) // takes any error for the end
				<-s.Context().Done()
				sent <- s.SendMsg(wrapperspb.String("committed"))
				return nil
			})

			// The lock ends after the handler's Recv has returned, or while that Recv is blocked.
			if whole {
				require.NoError(t, stream.CloseSend())
			}
			synctest.Wait()
			require.NoError(t, l.Close())

			response, err := recv(stream)
			require.Equal(t, whole, <-sent == nil)
			if whole {
				require.NoError(t, err)
				require.Equal(t, "committed", response)
			} else {
				requireRetry(t, codes.Aborted, err)
			}
		})
	}
}

// receiving is a stream whose RecvMsg is a function.
type receiving struct {
	grpc.ServerStream
	recv func(m any) error
}

func (s receiving) RecvMsg(m any) error { return s.recv(m) }

// intercept runs handler under the lock, on a stream that receives by recv.
func intercept(t *testing.T, l *redlock.Locker, recv func(any) error, handler func(grpc.ServerStream) error) error {
	stream := receiving{withContext{ctx: t.Context()}, recv}
	return grpclock.Stream(l, ledger)(nil, stream, &grpc.StreamServerInfo{}, func(_ any, s grpc.ServerStream) error { return handler(s) })
}

func TestALateMessageLeavesTheHandlersMemoryAlone(t *testing.T) {
	type ofAnotherCodec struct{ Value string }
	plain, message := new(ofAnotherCodec), new(wrapperspb.StringValue)
	for m, value := range map[any]*string{plain: &plain.Value, message: &message.Value} {
		synctest.Test(t, func(t *testing.T) {
			l, _ := redlocktest.NewLocker(t, 1)
			next := make(chan string, 1)
			decode := func(m any) error { return json.Unmarshal([]byte(<-next), m) }

			err := intercept(t, l, decode, func(s grpc.ServerStream) error {
				next <- `{"value":"in time"}`
				require.NoError(t, s.RecvMsg(m))
				time.AfterFunc(time.Second, func() { _ = l.Close() })
				return s.RecvMsg(m)
			})
			requireRetry(t, codes.Aborted, err)

			next <- `{"value":"late"}`
			synctest.Wait()
			require.Equal(t, "in time", *value)
		})
	}
}

// sending is a stream whose SendMsg is a function.
type sending struct {
	grpc.ServerStream
	send func(m any) error
}

func (s sending) SendMsg(m any) error { return s.send(m) }

// The handler may put its buffer back into a pool, from which another client's stream takes it.
func TestASendThatWasGivenUpLeavesTheHandlersMemoryAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1)
		buffer, sent := []byte("ann"), make(chan string, 1)
		throttled := sending{withContext{ctx: t.Context()}, func(m any) error {
			time.Sleep(time.Minute)
			sent <- string(m.(*wrapperspb.BytesValue).GetValue())
			return nil
		}}

		time.AfterFunc(time.Second, func() { _ = l.Close() })
		requireRetry(t, codes.Aborted, grpclock.Stream(l, ledger)(nil, throttled, &grpc.StreamServerInfo{}, func(_ any, s grpc.ServerStream) error {
			defer copy(buffer, "bob")
			return s.SendMsg(wrapperspb.Bytes(buffer))
		}))
		require.Equal(t, "ann", <-sent)
	})
}

func TestRecvKeepsItsErrorsAndPanics(t *testing.T) {
	l, _ := redlocktest.NewLocker(t, 1)
	require.Equal(t, io.EOF, intercept(t, l, func(any) error { return io.EOF }, echoing))
	broken := errors.New("a codec is broken")
	require.PanicsWithValue(t, broken, func() { _ = intercept(t, l, func(any) error { panic(broken) }, echoing) })
}

// pausing is the clock of a process that can be paused: its time jumps, and its timers are late.
type pausing struct{ paused atomic.Int64 }

func (c *pausing) Now() time.Time                                { return time.Now().Add(time.Duration(c.paused.Load())) }
func (*pausing) AfterFunc(d time.Duration, f func()) func() bool { return time.AfterFunc(d, f).Stop }

func TestAMessageAfterAPauseIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clock := new(pausing)
		l, _ := redlocktest.NewLocker(t, 1, redlock.WithClock(clock))
		pause := func(any) error { clock.paused.Add(int64(time.Minute)); return nil }
		requireRetry(t, codes.Aborted, intercept(t, l, pause, func(s grpc.ServerStream) error {
			synctest.Wait()
			_, err := recv(s)
			return err
		}))
	})
}
