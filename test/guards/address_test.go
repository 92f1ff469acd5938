package guards_test

import (
	"cmp"
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// This file has the scenarios of an address that moves, and is given as host:port.

// probeTime is for a scenario whose call begins a probe. One that took no time would race with the call's vote.
const probeTime = 10 * time.Millisecond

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
		p := locktest.NewAddress(t).Replicate()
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
		p := locktest.NewAddress(t).Replicate()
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
			p := locktest.NewAddress(t)
			warmAndRest(t, p.A)
			time.Sleep(rest)
			p.Replicate().FailOver()
			p.One.Delay(probeTime)
			violation = cmp.Or(violation, locktest.FindSecondHolder(t, p.A, awaitLock(t, p.B)))
		})
	}
	return violation
}

// warmAndRest connects l, and waits until its probes have ended.
func warmAndRest(t *testing.T, l *redlock.Locker) {
	t.Helper()
	locktest.TimeToAcquire(t, l, "warm")
	time.Sleep(nodeset.ListsEvery)
}

// scenarioUnreachableHeir: the holder's new connections fail once the address has moved.
func scenarioUnreachableHeir(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewAddress(t)
		first := awaitLock(t, p.A)
		p.One.Lead(nil)
		p.Two.Lead(p.Heir)
		awaitLock(t, p.B)
		violation = violationIf(first.Err() == nil, "two holders, since a probe that had failed confirmed the old server")
	})
	return violation
}

// scenarioMoveToEmptyServer: a client asks for a lease some seconds after its last probe. The server that has got the address
// meanwhile has only the short quarantine, whether or not the old one has a replica.
func scenarioMoveToEmptyServer(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewAddress(t).Replicate()
		locktest.TimeToAcquire(t, p.A, "warm")
		synctest.Wait()

		empty := memnode.New("empty", nil)
		p.One.Lead(empty)
		p.One.Delay(100 * time.Millisecond)
		p.Two.Lead(empty)
		first := make(chan *redlock.Lease, 1)
		time.AfterFunc(4*time.Second, func() {
			lease, _ := p.A.TryAcquire(t.Context(), "x", redlock.WithoutRenewal())
			first <- lease
		})

		awaitLock(t, p.B)
		lease := <-first
		violation = violationIf(lease != nil && lease.Err() == nil, "two holders, since a lease outlasted the quarantine of an empty server")
	})
	return violation
}

// scenarioDialBehindProbe: a probe has reached the heir, but the connection for the calls gets a stale answer of the name server. All
// later probes reach the heir again.
func scenarioDialBehindProbe(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewAddress(t).Replicate()
		p.Heir.TakeOver(p.Old.Snapshot())
		p.Two.Lead(p.Heir)
		held := awaitLock(t, p.B)
		p.Old.DropReplicas()

		p.One.Delay(100 * time.Millisecond)
		time.AfterFunc(time.Millisecond, func() {
			p.One.Lead(p.Heir)
			p.One.Delay(0)
			locktest.NodesOf(p.A).Voters[0].Confirm(reached(t, p.Heir, p.A))
		})
		violation = locktest.FindSecondHolder(t, p.A, held)
	})
	return violation
}

// reached returns the result of a probe by l that reaches server now.
func reached(t *testing.T, server *memnode.Node, l *redlock.Locker) trust.Confirmation {
	replies := make([]backend.Reply, 1)
	require.NoError(t, server.Exec(server.NewSession(), []backend.Call{{Op: backend.Identify}}, replies))
	return trust.Reached(&replies[0], clock.Quick(locktest.NodesOf(l).Clock).Instant)
}

// scenarioRenewalOnCopy: the address moves to a copy, and the holder finds the original silent. A rival that has just probed still
// gets its answers.
func scenarioRenewalOnCopy(t *testing.T) (violation string) {
	const ttl = time.Second
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewAddress(t)
		held, err := p.A.Acquire(t.Context(), "x", redlock.WithTTL(ttl))
		require.NoError(t, err)
		time.Sleep(1100 * time.Millisecond) // its next renewal but one begins a probe

		p.Old.DropSilently()
		locktest.TimeToAcquire(t, p.B, "warm")
		synctest.Wait()
		p.Heir.Restore(p.Old.Snapshot())
		p.One.Lead(p.Heir)
		p.Two.Lead(p.Heir)
		p.Two.Delay(time.Second)

		time.Sleep(ttl + ttl/2)
		_, err = p.B.TryAcquire(t.Context(), "x")
		violation = violationIf(err == nil && held.Err() == nil, "two holders, one on a copy and one on the original")
	})
	return violation
}

// scenarioRenewalOnBystander: the holder loses its connection, and finds a copy that refuses writes for a moment. The original runs on.
func scenarioRenewalOnBystander(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewAddress(t)
		held, err := p.A.Acquire(t.Context(), "x", redlock.WithoutRenewal())
		require.NoError(t, err)
		synctest.Wait()

		p.Heir.Restore(p.Old.Snapshot())
		p.Heir.MinReplicas(false)
		p.One.Lead(p.Heir)
		p.Old.Reset()
		time.Sleep(trust.ConfirmationTTL + 200*time.Millisecond)
		require.Error(t, held.Extend(t.Context(), locktest.DefaultTTL))
		synctest.Wait() // the probe that this has begun would otherwise find the copy accepting writes

		p.Heir.MinReplicas(true)
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		violation = violationIf(held.Extend(ctx, locktest.DefaultTTL) == nil, "a renewal counted on the copy, although nobody has asked the original")
	})
	return violation
}

// scenarioBackToLeftServer: the address leads to an empty server, and then one client back to the first, whose seal it has not
// been able to make stale.
func scenarioBackToLeftServer(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewAddress(t)
		warmAndRest(t, p.A)
		p.One.Lead(p.Heir)
		p.Two.Lead(p.Heir)
		p.Old.Reset()
		held := awaitLock(t, p.B)
		warmAndRest(t, p.A)
		p.One.Lead(p.Old)
		violation = locktest.FindSecondHolder(t, p.A, held)
	})
	return violation
}

// movedOn returns an address whose clients have only ever met the heir, and B's lease there. The old master runs on.
func movedOn(t *testing.T, isPromoted bool) (*locktest.Promotion, *redlock.Lease) {
	p := locktest.NewAddress(t)
	if isPromoted {
		p.Replicate().FailOver()
	} else {
		time.Sleep(time.Minute)
		p.Heir = memnode.New("younger", nil)
		p.One.Lead(p.Heir)
		p.Two.Lead(p.Heir)
	}

	held := awaitLock(t, p.B)
	warmAndRest(t, p.A)
	return p, held
}

// findBackOnOldMaster leads A back, over the connection for its calls.
func findBackOnOldMaster(t *testing.T, isPromoted bool) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		p, held := movedOn(t, isPromoted)
		p.One.Lead(p.Old)
		p.Heir.Reset()
		synctest.Wait()
		violation = locktest.FindSecondHolder(t, p.A, held)
	})
	return violation
}

// scenarioBackToAncestor: a client reaches an old master that it has never met, as behind a proxy when a stalled master resumes.
func scenarioBackToAncestor(t *testing.T) string { return findBackOnOldMaster(t, true) }

// scenarioBackToOlderProcess: the two servers have no history in common.
func scenarioBackToOlderProcess(t *testing.T) string { return findBackOnOldMaster(t, false) }

// scenarioProbeOfAncestor: as scenarioBackToAncestor, but the client's connection stays open, so that a probe finds the old master.
func scenarioProbeOfAncestor(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		p, held := movedOn(t, true)
		p.One.Lead(p.Old)
		violation = locktest.FindSecondHolder(t, p.A, held)
	})
	return violation
}

// scenarioNewcomerOnAncestor: a probe has shown one client that the address leads back. A newcomer cannot know that.
func scenarioNewcomerOnAncestor(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		p, held := movedOn(t, true)
		p.One.Lead(p.Old)
		_, err := p.A.TryAcquire(t.Context(), "y")
		require.ErrorIs(t, err, redlock.ErrQuarantined)

		violation = locktest.FindSecondHolder(t, locktest.OverAddress(t, p.One), held)
	})
	return violation
}

// scenarioMarkedServer: the address leads back to a server whose seal was made stale. A newcomer seals it, while the holder's name
// still leads to the heir for some seconds.
func scenarioMarkedServer(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewAddress(t).Replicate()
		locktest.TimeToAcquire(t, p.A, "warm")
		synctest.Wait()
		p.FailOver()
		time.Sleep(seal.Margin)
		locktest.TimeToAcquire(t, p.A, "warm")

		first := make(chan *redlock.Lease, 1)
		time.AfterFunc(5*time.Second, func() {
			lease, err := p.A.TryAcquire(t.Context(), "x", redlock.WithoutRenewal())
			assert.NoError(t, err)
			first <- lease
		})
		awaitLock(t, locktest.OverAddress(t, locktest.AddressOf(p.Old)))
		violation = violationIf((<-first).Err() == nil, "two holders, since a replaced master had only the short quarantine")
	})
	return violation
}

// stopsOthers leads a busy client to another server, and returns a violation if that costs a second client any wait.
func stopsOthers(t *testing.T, misled *redlock.Locker, address *locktest.MovingAddress, to *memnode.Node, other *redlock.Locker) string {
	awaitLock(t, misled)
	time.Sleep(trust.ConfirmationTTL)
	address.Lead(to)
	time.Sleep(trust.ConfirmationTTL)
	return violationIf(locktest.TimeToAcquire(t, other, "y") > 0, "one host with a stale name stopped the others")
}

// scenarioStaleHostMarks: the name server of one client of an endpoint leads it to an older server.
func scenarioStaleHostMarks(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		older := memnode.New("older", nil)
		time.Sleep(time.Minute)
		p := locktest.NewPromotion(t)
		violation = stopsOthers(t, p.A, p.One, older, p.B)
	})
	return violation
}

// scenarioYoungStranger: it leads to a former IP address, which a new server of somebody else has got.
func scenarioYoungStranger(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewAddress(t)
		time.Sleep(time.Minute)
		violation = stopsOthers(t, p.A, p.One, memnode.New("stranger", nil), p.B)
	})
	return violation
}

// scenarioBalancer: new connections go to two independent servers in turn.
func scenarioBalancer(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		address := locktest.AddressOf(nil)
		address.Lead(locktest.MemNodes(2)...)
		l := locktest.OverAddress(t, address)

		_, err := l.Acquire(t.Context(), "x", redlock.WithWait(time.Minute))
		require.Error(t, err)
		violation = violationIf(!errors.Is(err, redlock.ErrConfig), "an address before several servers passed for an outage")
	})
	return violation
}

// scenarioAddressBetween: the address leads to a second master, and then to a replica of the first that has all its data.
func scenarioAddressBetween(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewAddress(t).Replicate()
		p.A = locktest.OverAddress(t, openEndpoint{p.One, []*memnode.Node{p.Old}})
		third := memnode.New("third", nil)
		earlier := locktest.OverAddress(t, p.Old.Dialer())
		locktest.TimeToAcquire(t, earlier, "warm") // which notes the replication ID beside the seal
		synctest.Wait()
		require.NoError(t, earlier.Close())
		p.FailOver()
		held := awaitLock(t, p.B)
		warmAndRest(t, p.A)

		third.TakeOver(p.Old.Snapshot())
		p.Old.Follow(third, locktest.FakeAddr(0))
		locktest.TimeToAcquire(t, p.A, "warm")
		p.One.Lead(third)
		time.Sleep(trust.ConfirmationTTL)
		_, _ = p.A.TryAcquire(t.Context(), "y") // it seals the third server, and inquires
		time.Sleep(time.Second)
		violation = locktest.FindSecondHolder(t, p.A, held)
	})
	return violation
}

// scenarioMuteSuccessor: the new master has granted the lock, and lacks its replicas just when an idle client probes it.
func scenarioMuteSuccessor(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewAddress(t).Replicate()
		warmAndRest(t, p.A)
		p.FailOver()
		held := awaitLock(t, p.B)
		p.Heir.MinReplicas(false)
		p.One.Delay(probeTime)
		violation = locktest.FindSecondHolder(t, p.A, held)
	})
	return violation
}

// scenarioBusyOriginal: the address moves to a younger server that has a copy of the keys, while the original runs a long script.
// The original will grant the lock again, once the key has expired there.
func scenarioBusyOriginal(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		p := locktest.NewAddress(t)
		held, err := p.A.Acquire(t.Context(), "x", redlock.WithoutRenewal())
		require.NoError(t, err)
		synctest.Wait()

		p.Heir.Restore(p.Old.Snapshot())
		p.Old.RefuseAll(errors.New("BUSY Redis is busy running a script"))
		p.One.Lead(p.Heir)
		time.Sleep(trust.ConfirmationTTL + 200*time.Millisecond)

		for range 3 {
			isRenewed := held.Extend(t.Context(), locktest.DefaultTTL) == nil
			violation = cmp.Or(violation, violationIf(isRenewed, "a renewal counted on the copy, while the original runs on"))
			time.Sleep(100 * time.Millisecond)
		}
	})
	return violation
}
