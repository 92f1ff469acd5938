package sentinel

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/node"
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
			time.Sleep(node.LeaveInDoubtAfter)
		}
	})
}

func TestMasterGivenByHand_IsFollowed(t *testing.T) {
	for name, c := range map[string]struct {
		sentinels []string
		within    time.Duration
	}{
		"at once by the same sentinels":   {[]string{"a", "b", "c"}, 0},
		"like a new group with a new one": {[]string{"a", "b", "new"}, node.LeaveAfter},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, wire := watchOurGroup(t, "a", "b")
				wire.reports.Clear()
				wire.start("ours", otherMaster, c.sentinels...)
				wire.showRunID("next")

				m, _ := w.Master(0)
				if c.within > 0 {
					time.Sleep(c.within + time.Second)
					m, _ = w.Master(0)
				}
				require.Equal(t, otherMaster, m.Addr)
			})
		})
	}
}

// showRunID lets all sentinels watch the process with this run_id.
func (s *scriptedWire) showRunID(runID string) {
	for addr, r := range s.reports.Range {
		report := r.(Report)
		report.RunID = runID
		s.reports.Store(addr, report)
	}
}
