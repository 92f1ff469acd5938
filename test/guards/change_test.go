package guards_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// The scenarios of commands that meet each other, in virtual time. Each begins with the list "012".

// twoLists plays a scenario, which returns whether two lists grant at its end.
func twoLists(t *testing.T, scenario func(t *testing.T, f *locktest.Fleet) bool) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		if scenario(t, locktest.NewFleet(t, "012")) {
			violation = "two lists grant locks"
		}
	})
	return violation
}

// scenarioLateWrite: a whole move runs while the first write of a Reseal is on its way.
func scenarioLateWrite(t *testing.T) string {
	return twoLists(t, func(t *testing.T, f *locktest.Fleet) bool {
		_ = f.Meanwhile(locktest.Close, func() { require.NoError(t, f.Move("012", "345", 1)) }).Reseal("012", 0)
		return f.Grants("012", 0) && f.Grants("345", 1)
	})
}

// scenarioUnrecordedRival is scenarioLateWrite with a move that leaves no record, as in data of 0.x.
func scenarioUnrecordedRival(t *testing.T) string {
	return twoLists(t, func(t *testing.T, f *locktest.Fleet) bool {
		_ = f.Meanwhile(locktest.Close, func() {
			require.NoError(t, f.Move("012", "345", 1))
			for _, m := range f.Mems {
				m.Delete(backend.ChangePrefix + "lock:")
			}
		}).Reseal("012", 0)
		return f.Grants("012", 0) && f.Grants("345", 1)
	})
}

// scenarioSealedMeanwhile: the empty servers of a move become a deployment with the old list's settings, while the first
// write is on its way.
func scenarioSealedMeanwhile(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFleet(t, "012")
		other := f.Client("345", 0)
		if f.Meanwhile(locktest.Close, func() { require.NoError(t, other.InitForce(t.Context())) }).Move("012", "345", 1) == nil {
			violation = "a move took over the nodes of another deployment"
		}
	})
	return violation
}

// scenarioLateQuarantine: while the first write of a move is on its way, a client that knows of longer leases begins a
// quarantine for them.
func scenarioLateQuarantine(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		f := locktest.NewFleet(t, "012")
		leasesEnd := time.Now().Add(30 * time.Second)
		quarantine := func() { f.Mems[0].Put(backend.QuarantinePrefix+"lock:", "1", time.Until(leasesEnd)) }
		require.NoError(t, f.Meanwhile(locktest.Close, quarantine).Move("012", "345", 1))
		require.True(t, f.Grants("345", 1))
		if time.Now().Before(leasesEnd) {
			violation = "the new list granted a lock during a quarantine of the old one"
		}
	})
	return violation
}

// scenarioMovedElsewhere: a move has opened its list and retired no node yet, and another operator moves the old list too.
func scenarioMovedElsewhere(t *testing.T) string {
	return twoLists(t, func(t *testing.T, f *locktest.Fleet) bool {
		require.Error(t, f.Cut(locktest.Finish, "012").Move("012", "345", 1))
		return f.Move("012", "678", 1) == nil && f.Grants("345", 1) && f.Grants("678", 1)
	})
}

// scenarioOpenForgotten: an undo has closed only the old nodes again, while the move's open seals are on their way.
func scenarioOpenForgotten(t *testing.T) string {
	return twoLists(t, func(t *testing.T, f *locktest.Fleet) bool {
		_ = f.Meanwhile(locktest.Open, func() { require.Error(t, f.Cut(locktest.Close, "345").Undo("012", "345", 0)) }).Move("012", "345", 1)
		return f.Move("012", "678", 1) == nil && f.Grants("345", 1) && f.Grants("678", 1)
	})
}

// scenarioFinishedTwice: a node that was gone comes back, and a finished move is repeated with another new server.
func scenarioFinishedTwice(t *testing.T) string {
	return twoLists(t, func(t *testing.T, f *locktest.Fleet) bool {
		require.NoError(t, f.Move("012", "345", 1, f.Nodes("2")...))
		return f.Move("012", "346", 1) == nil && f.Grants("345", 1) && f.Grants("346", 1)
	})
}

// scenarioResealShrinks: Reseal is given two nodes of three. One of them restarts empty, and the other is cut off from a
// client of the old list.
func scenarioResealShrinks(t *testing.T) string {
	return twoLists(t, func(_ *testing.T, f *locktest.Fleet) bool {
		if f.Reseal("01", 0) != nil {
			return false
		}
		f.Forget("0")
		f.Mems[1].Kill()
		return f.Grants("012", 0)
	})
}

// scenarioQuarantineForgotten: a move follows a Reseal to a shorter max TTL.
func scenarioQuarantineForgotten(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		long := []redlock.Option{redlock.WithMaxTTL(20 * time.Second), redlock.WithTTL(20 * time.Second)}
		f := locktest.NewFleet(t, "012", long...)
		held, err := f.Client("012", 0, long...).Acquire(t.Context(), "granted", redlock.WithoutRenewal())
		require.NoError(t, err)
		require.NoError(t, f.Reseal("012", 0))
		require.NoError(t, f.Move("012", "345", 1))
		if f.Grants("345", 1) && held.Err() == nil {
			violation = "the new list granted a lock that a lease of two settings before still held"
		}
	})
	return violation
}
