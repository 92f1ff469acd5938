package guards_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

// scenarioStraySentinel is hazard H12 without a cut: a client has one address for all sentinels, and reaches one that
// knows no others and has a master of its own.
func scenarioStraySentinel(t *testing.T) (violation string) {
	synctest.Test(t, func(t *testing.T) {
		mems, held := locktest.TwoMasters(t, nil)
		stray := locktest.NewFakeGroup(mems).Names(0, 1, 2)
		stray.Quorum = 2
		service := &sentinel.Group{Name: "g", Addrs: []string{locktest.FakeAddr(2)}, Wire: stray}
		l := locktest.OverRealGroup(t, []redlock.Node{redlock.NodeOver(service)}, redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second))
		violation = locktest.FindSecondHolder(t, l, held)
	})
	return violation
}
