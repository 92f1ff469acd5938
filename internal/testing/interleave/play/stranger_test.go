//go:build instrumented

package play

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/sentinel"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/interleave"
)

// This file is another Sentinel group of the same name, one of whose sentinels has met those of the storm's group.

const otherMasterAddr = "other:6379"

var otherSentinelAddrs = []string{"other0:26379", "other1:26379", "other2:26379", "other3:26379", "other4:26379"}

// meetStranger lets the group's sentinels and the first of another group list each other. Some processes then lose two of
// the group's sentinels, for longer than a quarantine on the other master would last.
func (s *storm) meetStranger() {
	g := s.group
	interleave.Sleep(s.upTo(stormTTL))
	g.otherMaster = memnode.New("other", nil)
	interleave.Sleep(s.upTo(stormTTL))

	cutOff := g.views[:1+s.rand.IntN(2)]
	for _, v := range cutOff {
		v.cutSentinels = [3]bool{false, true, true}
	}
	interleave.Sleep(groupQuarantine + stormTTL)
	for _, v := range cutOff {
		clear(v.cutSentinels[:])
	}

	if keys := g.otherMaster.Keys(); len(keys) > 0 {
		s.violated("another group's master has got %d keys", len(keys))
	}
}

// askStranger returns the report of a sentinel of the other group.
func (g *group) askStranger(addr string) sentinel.Report {
	report := sentinel.Report{ID: addr, Known: true, Master: otherMasterAddr, RunID: g.otherMaster.RunID(), Epoch: g.sentinels[0].epoch, Age: time.Hour}
	peers := otherSentinelAddrs
	if addr == otherSentinelAddrs[0] {
		peers = slices.Concat(peers, sentinelAddrs)
	}
	addPeers(&report, peers)

	interleave.Sleep(g.s.drawDelay())
	return report
}

// addPeers lets a sentinel list all others of addrs. Their addresses are also their IDs.
func addPeers(report *sentinel.Report, addrs []string) {
	for _, peer := range addrs {
		if peer != report.ID {
			report.AddPeer(peer, peer)
		}
	}
}
