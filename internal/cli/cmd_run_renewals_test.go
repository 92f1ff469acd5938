package cli

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/cli/supervise"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// If a command is stopped for lack of a renewal, the error has the nodes' answers. It omits an earlier outage that the
// lease has survived.
func TestLossOf_IncludesTheErrorsOfTheFailedRenewal(t *testing.T) {
	const refusal = "NOREPLICAS Not enough good replicas to write."
	for name, c := range map[string]struct {
		outage time.Duration // the stop is due after 8 s
		told   bool
	}{
		"renewed in time":  {5 * time.Second, false},
		"renewed too late": {8100 * time.Millisecond, true},
		"not renewed":      {time.Hour, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mems, r := locktest.InitialisedNodes(t, 1), newRenewals(2*time.Second)
				lease, err := locktest.OverMem(t, mems, r.hook(), locktest.NoLog).Acquire(t.Context(), "job")
				require.NoError(t, err)
				r.begin()
				mems[0].Refuse(backend.Extend, errors.New(refusal))
				defer time.AfterFunc(c.outage, func() { mems[0].Refuse(backend.Extend, nil) }).Stop()
				time.Sleep(9 * time.Second)

				f := failureOf(r.lossOf(lease, &supervise.End{Outcome: supervise.Outcome{Cut: true}}))
				require.NoError(t, lease.Release(t.Context()))
				if c.told {
					require.Contains(t, f.Text, "mem0: extend: "+refusal)
					require.Equal(t, []nodeJSON{{Node: "mem0", Error: refusal + " (bring its replicas back, or lower min-replicas-to-write)"}}, f.Nodes)
					r.begin() // the next term of elect
					f = failureOf(r.lossOf(lease, &supervise.End{Outcome: supervise.Outcome{Cut: true}}))
				}
				require.Contains(t, f.Text, "no node refused a renewal")
				require.Empty(t, f.Nodes)
			})
		})
	}
}

// A crowded server gets a second connection only when a renewal needs it. That must be before the command is stopped.
func TestNewLocker_ReplacesADroppedConnectionBeforeTheGracePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const grace = locktest.DefaultTTL / 2
		mems := locktest.InitialisedNodes(t, 1)
		mems[0].ShowLockers(1000)

		a := &app{flags: &grammar{TTL: duration(locktest.DefaultTTL), MaxTTL: duration(locktest.DefaultTTL), Prefix: config.DefaultPrefix}}
		l, err := (&runCmd{Grace: duration(grace)}).newLocker(a, []redlock.Node{redlock.NodeOver(mems[0].Dialer())}, locktest.NoLog)
		require.NoError(t, err)
		defer l.Close()
		lease, err := l.Acquire(t.Context(), "job")
		require.NoError(t, err)

		mems[0].DropSilently()
		time.Sleep(time.Until(lease.Until()) - grace)
		require.Greater(t, time.Until(lease.Until()), grace)
	})
}
