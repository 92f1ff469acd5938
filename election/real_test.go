package election_test

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/election"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// On real servers: a leader whose Locker closes under it is followed by the other
// candidate with a higher number, although a node died with it.
func TestFailoverOnRealServers(t *testing.T) {
	testmain.NeedRedis(t)
	servers, err := redisproc.StartN(t.Context(), 3, redisproc.Options{})
	require.NoError(t, err)
	var urls []string
	for _, s := range servers {
		t.Cleanup(func() { _ = s.Close() })
		urls = append(urls, s.Addr())
	}

	client := func() *redlock.Locker {
		nodes, err := redlock.ParseNodes(urls...)
		require.NoError(t, err)
		l, err := redlock.New(nodes, redlock.WithTTL(2*time.Second), redlock.WithMaxTTL(2*time.Second), redlock.WithNodeTimeout(time.Second),
			redlock.WithLogger(slog.New(slog.DiscardHandler)))
		require.NoError(t, err)
		t.Cleanup(func() { _ = l.Close() })
		return l
	}
	a, b := client(), client()
	require.NoError(t, a.InitForce(t.Context()))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	type outcome struct {
		term election.Term
		err  error
	}
	second := make(chan outcome, 1)
	var first election.Term
	err = election.New(a, "boss", redlock.WithLabel("a")).Run(ctx, func(leading context.Context, term election.Term) error {
		first = term
		e := election.New(b, "boss", redlock.WithLabel("b"))
		who, err := e.Leader(ctx)
		require.NoError(t, err)
		require.Equal(t, "a", who.Label)

		go func() {
			var won election.Term
			err := e.Run(ctx, func(_ context.Context, term election.Term) error {
				won = term
				return nil
			})
			second <- outcome{won, err}
		}()

		servers[0].Kill()
		require.NoError(t, a.Close()) // its lease ends with that, and Run with ErrClosed
		<-leading.Done()
		return context.Cause(leading)
	})

	require.ErrorIs(t, err, redlock.ErrClosed)
	next := <-second
	require.NoError(t, next.err)
	require.Greater(t, next.term.Fence, first.Fence)
}
