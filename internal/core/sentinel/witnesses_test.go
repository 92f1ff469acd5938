package sentinel

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/locate"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// introduce lets the sentinels at two addresses list each other.
func (s *scriptedWire) introduce(a, b string) {
	for addr, peerAddr := range map[string]string{a: b, b: a} {
		own, _ := s.reports.Load(addr)
		peer, _ := s.reports.Load(peerAddr)

		report := own.(Report)
		report.AddPeer(peer.(Report).ID, peerAddr)
		s.reports.Store(addr, report)
	}
}

// meetStranger starts a group of five, whose sentinel at v meets our sentinels at a and b.
func (s *scriptedWire) meetStranger() {
	s.start("other", otherMaster, "v", "w", "x", "y", "z")
	s.introduce("v", "a")
	s.introduce("v", "b")
}

func TestStrangerThatOursList_CostsNoLookup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, wire := watchOurGroup(t, "a")
		wire.meetStranger()

		// The second lookup asks the stranger from its start.
		for range 2 {
			m, err := w.Master(0)
			require.NoError(t, err)
			require.Equal(t, ourMaster, m.Addr)
		}

		census, err := w.TakeCensus(t.Context())
		require.NoError(t, err)
		require.Equal(t, []string{ourMaster}, census.Masters)
		require.Equal(t, []string{"v"}, census.Silent)
	})
}

func TestStrangerThatOursList_IsNotFollowedWhileOursAreDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, wire := watchOurGroup(t, "a")
		wire.meetStranger()
		_, err := w.Master(0)
		require.NoError(t, err)

		for _, addr := range []string{"a", "b", "c"} {
			wire.reports.Delete(addr)
		}
		for range 2 {
			_, err = w.Master(0)
			require.ErrorContains(t, err, errOtherGroup.Error())
			time.Sleep(locate.LeaveInDoubtAfter)
		}
	})
}

func TestMasterGivenByHand_IsFollowed(t *testing.T) {
	for name, c := range map[string]struct {
		sentinels []string // that name it; the others keep the old master
		lookups   int
	}{
		"with the same sentinels":               {[]string{"a", "b", "c"}, 1},
		"with a new one, and without the first": {[]string{"b", "c", "new"}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, wire := watchOurGroup(t, "a", "b", "c")
				wire.start("ours", otherMaster, c.sentinels...)
				wire.showRunID("next", c.sentinels...)

				var m trust.Confirmation
				for range c.lookups {
					m, _ = w.Master(0)
				}
				require.Equal(t, otherMaster, m.Addr)
			})
		})
	}
}

// showRunID lets the sentinels at addrs watch the process with this run_id.
func (s *scriptedWire) showRunID(runID string, addrs ...string) {
	for _, addr := range addrs {
		r, _ := s.reports.Load(addr)
		report := r.(Report)
		report.RunID = runID
		s.reports.Store(addr, report)
	}
}
