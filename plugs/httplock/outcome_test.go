package httplock_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/plugs/httplock"
	"github.com/redlock-go/redlock/plugs/internal/outcome"
	"github.com/redlock-go/redlock/plugs/internal/outcome/outcometest"
)

// pipes is a listener in memory, for a real server in virtual time.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) {
	if conn, ok := <-p; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (p pipes) Close() error { close(p); return nil }
func (pipes) Addr() net.Addr { return &net.UnixAddr{} }

// begin sends a request with a key to a new server, and returns when the headers of the answer are there.
func begin(ctx context.Context, t *testing.T, h http.Handler) (*http.Response, error) {
	listener, server := make(pipes, 1), &http.Server{Handler: h}
	near, far := net.Pipe()
	listener <- far
	go server.Serve(listener)
	t.Cleanup(func() { _ = server.Close() })
	client := &http.Client{Transport: &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return near, nil }}}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://shop/order", nil)
	require.NoError(t, err)
	r.Header.Set(httplock.KeyHeader, "k")
	return client.Do(r)
}

// reply is what a client got. The status is 0 if the connection broke.
type reply struct {
	status int
	header http.Header
	body   string
}

func send(t *testing.T, h http.Handler) reply {
	response, err := begin(t.Context(), t, h)
	if err != nil {
		return reply{}
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	return reply{response.StatusCode, response.Header, string(body)}
}

// onStage answers as handlers do: with nothing at all once their context has ended.
func onStage(stage *outcometest.Stage, failure int) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		switch err := stage.Handle(r.Context()); {
		case err == nil:
			w.WriteHeader(http.StatusCreated)
		case !errors.Is(err, context.Canceled) || r.Context().Err() == nil:
			http.Error(w, err.Error(), failure)
		}
	}
}

// In each cell the client gets the handler's own status, none after a panic, or 503 with Retry-After if the verdict is
// Stopped. A retry on another Locker succeeds, and is a replay only if Idempotent saw a success.
func TestOutcomes(t *testing.T) {
	for _, kind := range []string{"OneAtATime", "Idempotent"} {
		for _, cell := range outcometest.Cells() {
			t.Run(kind+", "+cell.String(), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					stage, answers := outcometest.NewStage(t, cell), httplock.NewMemory(time.Hour)
					under := func(l *redlock.Locker) http.Handler {
						if kind == "OneAtATime" {
							return httplock.OneAtATime(l, byPath)(onStage(stage, http.StatusBadGateway))
						}
						return httplock.Idempotent(l, answers, alice)(onStage(stage, http.StatusBadGateway))
					}

					want := map[outcome.Verdict]int{outcome.Succeeded: 201, outcome.Failed: 502, outcome.Stopped: 503}[cell.Want]
					if cell.Act == outcometest.Panics {
						want = 0
					}
					first := send(t, under(stage.Locker))
					require.Equal(t, want, first.status)
					require.Equal(t, cell.Want == outcome.Stopped, first.header.Get("Retry-After") != "")

					time.Sleep(time.Minute) // a quarantine
					require.Equal(t, http.StatusCreated, send(t, under(stage.Successor)).status)
					require.Equal(t, kind == "Idempotent" && cell.Want == outcome.Succeeded, stage.Calls() == 1, "replayed")
				})
			})
		}
	}
}

// A 4xx is stored, unless it may be the handler's word for a lost lock.
func TestIdempotent_StoresNoClientErrorAfterALoss(t *testing.T) {
	for fate, retry := range map[outcometest.Fate]int{outcometest.Kept: http.StatusBadRequest, outcometest.Closed: http.StatusCreated} {
		synctest.Test(t, func(t *testing.T) {
			stage, answers := outcometest.NewStage(t, outcometest.Cell{Fate: fate, Act: outcometest.Fails}), httplock.NewMemory(time.Hour)
			h := onStage(stage, http.StatusBadRequest)
			require.Equal(t, http.StatusBadRequest, send(t, httplock.Idempotent(stage.Locker, answers, alice)(h)).status)
			time.Sleep(time.Minute)
			require.Equal(t, retry, send(t, httplock.Idempotent(stage.Successor, answers, alice)(h)).status)
		})
	}
}
