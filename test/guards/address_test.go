package guards_test

import (
	"cmp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file has the scenarios of an address that moves although it is listed as a plain server.

func awaitLock(t *testing.T, l *redlock.Locker) *redlock.Lease {
	t.Helper()
	lease, err := l.Acquire(t.Context(), "x", redlock.WithWait(2*time.Minute))
	require.NoError(t, err)
	synctest.Wait()
	return lease
}

// scenarioAddressMoves: the holder's connection stays with an old master that runs on.
func scenarioAddressMoves(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewUndeclared(t).Replicate()
		first := awaitLock(t, p.A)
		p.FailOver()
		if awaitLock(t, p.B); first.Err() == nil {
			violation = "a holder renewed its lease on a master that was replaced"
		}
	})
	return violation
}

// scenarioRestsThroughMove: a client is idle throughout the failover.
func scenarioRestsThroughMove(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewUndeclared(t).Replicate()
		warmAndRest(t, p.A)
		p.FailOver()
		p.One.Delay(900 * time.Millisecond)
		violation = locktest.FindSecondHolder(t, p.A, awaitLock(t, p.B))
	})
	return violation
}

// scenarioRestsThroughMigration: the server also gains and loses its replica while the client is idle. After the longer
// rest, the connection check that shows this shares a batch with the acquire.
func scenarioRestsThroughMigration(t *testing.T) (violation string) {
	for _, rest := range []time.Duration{0, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			p := locktest.NewUndeclared(t)
			warmAndRest(t, p.A)
			time.Sleep(rest)
			p.Replicate().FailOver()
			violation = cmp.Or(violation, locktest.FindSecondHolder(t, p.A, awaitLock(t, p.B)))
		})
	}
	return violation
}

// warmAndRest connects l, and waits until its probes have ended. If the address has moved, a probe may see that
// before the release, which then finds no key on the other server.
func warmAndRest(t *testing.T, l *redlock.Locker) {
	t.Helper()
	lease, err := l.Acquire(t.Context(), "warm", redlock.WithWait(2*time.Minute))
	require.NoError(t, err)
	if err := lease.Release(t.Context()); err != nil {
		require.ErrorIs(t, err, redlock.ErrLost)
	}
	time.Sleep(nodeset.ListsEvery)
}

// scenarioBackToLeftServer: the address leads to an empty server, and then one client back to the first.
func scenarioBackToLeftServer(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewUndeclared(t)
		warmAndRest(t, p.A)
		p.One.Lead(p.Heir)
		p.Two.Lead(p.Heir)
		held := awaitLock(t, p.B)
		warmAndRest(t, p.A)
		p.One.Lead(p.Old)
		warmAndRest(t, p.A) // its probe sees the move
		violation = locktest.FindSecondHolder(t, p.A, held)
	})
	return violation
}

// scenarioBackToAncestor: a probe reaches an old master that the client has never met, as behind a proxy when a stalled
// master resumes.
func scenarioBackToAncestor(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewUndeclared(t).Replicate()
		p.FailOver()
		held := awaitLock(t, p.B)
		warmAndRest(t, p.A)
		p.One.Lead(p.Old)
		violation = locktest.FindSecondHolder(t, p.A, held)
	})
	return violation
}

// scenarioMuteSuccessor: the new master has granted the lock, and lacks its replicas just when an idle client probes it.
func scenarioMuteSuccessor(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewUndeclared(t).Replicate()
		warmAndRest(t, p.A)
		p.FailOver()
		held := awaitLock(t, p.B)
		p.Heir.MinReplicas(false)
		violation = locktest.FindSecondHolder(t, p.A, held)
	})
	return violation
}
