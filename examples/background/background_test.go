package background

import (
	"context"
	"errors"
	"log"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/redlocktest"
)

const replicas = 3

// service runs work on each replica of a service with one Redis, while story plays. It returns what the replicas have logged.
func service(t *testing.T, work func(context.Context, *redlock.Locker), story func(redis *redlocktest.Node)) string {
	t.Helper()
	var logged strings.Builder
	log.SetOutput(&logged) // where slog's default logger writes
	defer log.SetOutput(os.Stderr)

	quiet := redlock.WithLogger(slog.New(slog.DiscardHandler))
	_, nodes := redlocktest.NewLocker(t, 1, quiet)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var running sync.WaitGroup
	for range replicas {
		locker := nodes.NewLocker(t, quiet)
		running.Go(func() { work(ctx, locker) })
	}

	story(nodes.At(0))
	stop()
	running.Wait()
	return logged.String()
}

// minutesRun plays the five ticks after the start of virtual time. It returns their minutes, in the order in which they ran.
func minutesRun(t *testing.T, job func(ctx context.Context, minute int) error, fault func(*redlocktest.Node)) (minutes []int, logged string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		record := func(ctx context.Context, tick time.Time) error {
			mu.Lock()
			minutes = append(minutes, tick.Minute())
			mu.Unlock()
			return job(ctx, tick.Minute())
		}

		end := time.Now().Add(5*time.Minute + 58*time.Second)
		logged = service(t, func(ctx context.Context, l *redlock.Locker) { EachMinute(ctx, l, "interest", record) }, func(n *redlocktest.Node) {
			fault(n)
			time.Sleep(time.Until(end))
		})
	})
	return minutes, logged
}

func TestEachMinute(t *testing.T) {
	slow := func(context.Context, int) error { time.Sleep(30 * time.Second); return nil }
	healthy := func(*redlocktest.Node) {}
	all := []int{1, 2, 3, 4, 5}

	t.Run("each tick runs once, and the other replicas are silent", func(t *testing.T) {
		minutes, logged := minutesRun(t, slow, healthy)
		require.Equal(t, all, minutes)
		require.Empty(t, logged)
	})

	t.Run("a tick in a quarantine runs late", func(t *testing.T) {
		minutes, logged := minutesRun(t, slow, func(n *redlocktest.Node) { time.Sleep(2*time.Minute - time.Second); n.Flush() })
		require.Equal(t, all, minutes)
		require.Empty(t, logged)
	})

	t.Run("a tick in a long outage is missed and logged", func(t *testing.T) {
		minutes, logged := minutesRun(t, slow, func(n *redlocktest.Node) {
			time.Sleep(2*time.Minute - time.Second)
			n.Kill()
			time.Sleep(time.Minute)
			n.Start()
		})
		require.Equal(t, []int{1, 3, 4, 5}, minutes)
		require.Equal(t, replicas, strings.Count(logged, "no quorum for"), logged)
	})

	t.Run("a run that fails or hangs is logged, and costs no other tick", func(t *testing.T) {
		minutes, logged := minutesRun(t, func(ctx context.Context, minute int) error {
			switch minute {
			case 2:
				return errors.New("the database is down")
			case 3:
				<-ctx.Done()
			}
			return ctx.Err()
		}, healthy)
		require.Equal(t, all, minutes)
		require.Contains(t, logged, "the database is down")
		require.Contains(t, logged, "deadline exceeded")
	})
}

func TestLead_GoesOnAfterFailedStepsAndALostLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var tokens []redlock.Fence
		step := func(_ context.Context, token redlock.Fence) error {
			mu.Lock()
			defer mu.Unlock()
			tokens = append(tokens, token)
			return errors.New("the broker is down")
		}

		logged := service(t, func(ctx context.Context, l *redlock.Locker) {
			assert.ErrorIs(t, Lead(ctx, l, "outbox", step), context.Canceled)
		}, func(n *redlocktest.Node) {
			time.Sleep(time.Minute + time.Second/2)
			n.Flush()
			time.Sleep(time.Minute)
		})

		require.True(t, slices.IsSorted(tokens), "two replicas have led at once")
		require.Len(t, slices.Compact(tokens), 2, "one term before the flush, and one after")
		require.Contains(t, logged, "the broker is down")
	})
}
