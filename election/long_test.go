package election_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/election"
	"github.com/redlock-go/redlock/redlocktest"
)

const longTTL = 2 * time.Minute

func resign(context.Context, election.Term) error { return nil }

func TestALongTermSurvivesARollingRestartAndOutlastsItsLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 3, quiet())
		rival := election.New(nodes.NewLocker(t, quiet()), "boss")

		// Each node restarts empty, and the rival campaigns until that node's quarantine is over.
		err := election.New(l, "boss", redlock.WithTTL(longTTL)).Run(t.Context(), func(ctx context.Context, _ election.Term) error {
			for i := range nodes.Len() {
				synctest.Wait()
				nodes.At(i).Forget()
				campaign, cancel := context.WithTimeout(t.Context(), 18*time.Second)
				require.ErrorIs(t, rival.Run(campaign, resign), context.DeadlineExceeded)
				cancel()
			}
			require.NoError(t, ctx.Err())
			return l.Close()
		})
		require.ErrorIs(t, err, redlock.ErrClosed)

		// The leader's keys stay after its Close, as after a crash.
		crashed := time.Now()
		require.NoError(t, rival.Run(t.Context(), resign))
		require.WithinDuration(t, crashed.Add(longTTL), time.Now(), 4*time.Second)
	})
}

// The keys of the lost term would keep every candidate out for the TTL.
func TestALongTermThatAnOutageEndedIsReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, nodes := redlocktest.NewLocker(t, 1, quiet())
		const outage = 30 * time.Second
		began, terms := time.Now(), 0

		require.NoError(t, election.New(l, "boss", redlock.WithTTL(longTTL)).Run(t.Context(), func(ctx context.Context, _ election.Term) error {
			if terms++; terms == 1 {
				nodes.At(0).Hang()
				time.AfterFunc(outage, nodes.At(0).Resume)
				<-ctx.Done()
				require.Less(t, time.Since(began), 10*time.Second)
			}
			return nil
		}))

		require.WithinRange(t, time.Now(), began.Add(outage), began.Add(outage+5*time.Second))
	})
}
