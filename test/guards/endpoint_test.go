package guards_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// scenarioRolledBack is an address that is led back to the old master, which ran on. The client that asks there
// first has never met the successor.
func scenarioRolledBack(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewPromotion(t)
		locktest.TimeToAcquire(t, p.A, "warm")
		synctest.Wait() // for the spare connection

		p.Promote()
		p.One.Lead(p.Heir)
		time.Sleep(time.Minute) // idle for longer than a quarantine
		held, err := p.A.Acquire(t.Context(), "x")
		require.NoError(t, err)

		p.One.Lead(p.Old)
		if second, err := p.B.TryAcquire(t.Context(), "x"); err == nil {
			if held.Err() == nil {
				violation = "an old master gave a newcomer the lock that its successor had given to another"
			}
			require.NoError(t, second.Release(t.Context()))
		} else {
			require.ErrorIs(t, err, redlock.ErrQuarantined)
		}
		_ = held.Release(t.Context()) // on whichever server
	})
	return violation
}

// scenarioEarlyHandOver is a failover by hand right after the holder has connected.
func scenarioEarlyHandOver(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewPromotion(t)
		held, err := p.A.Acquire(t.Context(), "x")
		require.NoError(t, err)
		synctest.Wait()
		p.Promote()
		p.Old.Demote()
		p.One.Lead(p.Heir)
		time.Sleep(5 * time.Second)
		if held.Err() != nil {
			violation = "a lease was lost, since no connection was left to ask the old master by"
		}
		_ = held.Release(t.Context()) // which may be lost
	})
	return violation
}

// scenarioDroppedReplica is a cut in which the old master drops its silent replica long before repl-timeout.
func scenarioDroppedReplica(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewPromotion(t)
		locktest.TimeToAcquire(t, p.A, "warm")
		p.Heir.Follow(p.Old, "heir:6379")

		p.Old.Cut(true)
		p.Promote()
		p.Two.Lead(p.Heir)
		held, err := p.B.Acquire(t.Context(), "x")
		require.NoError(t, err)

		_, err = p.A.TryAcquire(t.Context(), "x")
		require.ErrorContains(t, err, "a replica has been silent for")

		// The old master no longer has a silent replica to show for the cut.
		p.Old.DropReplicas()
		time.Sleep(10 * time.Second)
		if second, err := p.A.TryAcquire(t.Context(), "x"); err == nil {
			violation = "an old master that had dropped its replica gave away what that one had given"
			require.NoError(t, second.Release(t.Context()))
		}
		require.NoError(t, held.Release(t.Context()))
	})
	return violation
}

// newBystander returns a restarted master that refuses writes for lack of replicas.
func newBystander() *memnode.Node {
	n := memnode.New("bystander", nil)
	n.MinReplicas(false)
	return n
}

// scenarioBystanderFollowed: for a while all new connections reach a master that refuses writes.
func scenarioBystanderFollowed(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewPromotion(t)
		held := awaitLock(t, p.A)
		p.One.Lead(newBystander())
		time.Sleep(2 * node.ConfirmEvery)
		if held.Err() != nil {
			violation = "a holder left its master for one that grants no locks"
		}
	})
	return violation
}

// scenarioBystanderReplaces: that lasts until a client has connected there.
func scenarioBystanderReplaces(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewPromotion(t)
		awaitLock(t, p.A)
		p.One.Lead(newBystander())
		time.Sleep(2 * trust.ConfirmationTTL)
		// One attempt gives up the unconfirmed master, and a later one connects. The renewals may end before that.
		_, err := p.A.Acquire(t.Context(), "z", redlock.WithWait(trust.ConfirmationTTL))
		require.Error(t, err)
		synctest.Wait()
		if locktest.TimeToAcquire(t, p.B, "y") > time.Second {
			violation = "a master that grants no locks sent the real one into quarantine"
		}
	})
	return violation
}
