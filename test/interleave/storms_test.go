package interleave_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/mutant"
)

// storm is a kind of run in which whole Lockers do one kind of work under one set of faults.
type storm struct {
	faults, workload string          // keys of faultSets and workloads in internal/testing/interleave/play
	catches          []mutant.Mutant // each in a tenth of the seeds or more
}

var storms = []storm{
	{"none", "readers", []mutant.Mutant{"JoinsReaders"}},
	{"none", "multi", []mutant.Mutant{"ExtendsFirst"}},
	{"none", "permits", []mutant.Mutant{"ValidFromReply"}},
	{"mixed", "readers", nil},
	{"mixed", "multi", nil},
	{"mixed", "permits", []mutant.Mutant{"HalfQuorum"}},
	{"mixed", "tickets", nil},
	{"mixed", "patient", nil},
	{"late", "patient", nil},
	{"drift", "expiring", []mutant.Mutant{"NoDrift", "FreedEarly"}},
	{"reboot", "expiring", []mutant.Mutant{"NoSeal", "NoQuarantine", "NodeClockOnly"}},
	{"setback", "expiring", []mutant.Mutant{"NoQuarantine"}},
	{"setback-cache", "expiring", nil},
	{"rollback", "expiring", []mutant.Mutant{"NoInfo", "OnceReplica"}},
	{"eviction", "expiring", []mutant.Mutant{"Evicting"}},
	{"cache", "readers", []mutant.Mutant{"NoRestore"}},
	{"cache", "longkinds", nil},
	{"allkeys", "expiring", []mutant.Mutant{"LedgerUnchecked"}},
	{"late", "locks", []mutant.Mutant{"NoKill", "NoDebts", "UndoGranted", "NoPoll"}},
	{"late", "readers", []mutant.Mutant{"UnsharedDebt"}},
	{"late", "multi", nil},
	{"late", "tickets", []mutant.Mutant{"AnyTicket", "TicketNumber"}},
	{"renewals", "eager", []mutant.Mutant{"LateGrant"}},
	{"managed", "eager", []mutant.Mutant{"LateUndo", "DeleteAhead"}},
	{"managed", "readers", nil},
	{"forget", "enduring", []mutant.Mutant{"UnbackedRenewal"}},
	{"mixed", "eager", nil},
	{"move", "locks", []mutant.Mutant{"MoveIgnored"}},
	{"break", "locks", []mutant.Mutant{"NoBreakMark"}},
	{"none", "long", []mutant.Mutant{"LongAttempt", "NeverLengthened", "RefreshLengthens"}},
	{"reboot", "long", []mutant.Mutant{"LongTrusted"}},
	{"outage", "longkinds", []mutant.Mutant{"LongFreedEarly"}},
	{"late", "longkinds", nil},
	{"mixed", "longkinds", nil},
	{"late", "longtickets", nil},
	{"late", "redsync", nil},
	{"rolling", "redsync", []mutant.Mutant{"NoRefresh", "NoRefillInQuarantine"}},
	{"amnesia", "redsync", []mutant.Mutant{"ForgottenIsLost", "NoQuorumRefill"}},
	{"unlock", "redsync", []mutant.Mutant{"RefillsBlindly", "RefillsAfterGap", "RefillsMajority", "SilenceAgrees"}},
}

// failovers are the storms on a Sentinel group, an endpoint or a Cluster. Each failover of the first two meets each kind of
// lock. A seed on a Cluster takes several times as long, so its failovers share the kinds.
var failovers = []storm{
	{"sentinel-cut", "locks", []mutant.Mutant{"NoLag", "Unheard", "FirstSentinel", "KeptPipelines"}},
	{"sentinel-cut", "enduring", []mutant.Mutant{"CopyCounts", "ShortBacking"}},
	{"sentinel-cut", "readers", []mutant.Mutant{"Unheard"}},
	{"sentinel-cut", "multi", []mutant.Mutant{"Unheard"}},
	{"sentinel-cut", "permits", []mutant.Mutant{"Unheard"}},
	{"sentinel-cut", "tickets", []mutant.Mutant{"Unheard"}},
	{"sentinel-cut", "fair", []mutant.Mutant{"Unheard"}},
	{"sentinel-cut", "longkinds", []mutant.Mutant{"LongTrusted"}},
	{"sentinel-cut", "longtickets", []mutant.Mutant{"Unheard"}},
	{"sentinel-cut", "redsync", nil},
	{"sentinel-cut", "patient", nil},

	{"sentinel-alone", "locks", []mutant.Mutant{"NoLag"}},

	{"sentinel-late", "locks", []mutant.Mutant{"SparesOwnLoss"}},
	{"sentinel-late", "expiring", []mutant.Mutant{"SparesUnnamed"}},
	{"sentinel-late", "longkinds", nil},

	{"sentinel-name", "locks", []mutant.Mutant{"AnyRunID"}},
	{"sentinel-name", "enduring", []mutant.Mutant{"AnyRunID"}},
	{"sentinel-name", "readers", nil},
	{"sentinel-name", "tickets", nil},
	{"sentinel-name", "longkinds", nil},

	{"sentinel-planned", "locks", nil},
	{"sentinel-planned", "expiring", []mutant.Mutant{"FullSync", "HeirAhead"}},
	{"sentinel-planned", "readers", nil},
	{"sentinel-planned", "multi", nil},
	{"sentinel-planned", "permits", nil},
	{"sentinel-planned", "tickets", nil},
	{"sentinel-planned", "fair", nil},
	{"sentinel-planned", "longkinds", []mutant.Mutant{"ForgetsReleases"}},
	{"sentinel-planned", "longtickets", nil},
	{"sentinel-planned", "redsync", nil},

	{"sentinel-back", "locks", nil},
	{"sentinel-back", "readers", nil},
	{"sentinel-back", "multi", nil},
	{"sentinel-back", "permits", nil},
	{"sentinel-back", "tickets", nil},
	{"sentinel-back", "fair", nil},
	{"sentinel-back", "longkinds", nil},
	{"sentinel-back", "longtickets", nil},
	{"sentinel-back", "redsync", nil},

	{"endpoint-cut", "locks", []mutant.Mutant{"SilentReplica"}},
	{"endpoint-cut", "readers", nil},
	{"endpoint-cut", "multi", nil},
	{"endpoint-cut", "permits", nil},
	{"endpoint-cut", "tickets", nil},
	{"endpoint-cut", "fair", nil},
	{"endpoint-cut", "longkinds", nil},
	{"endpoint-cut", "longtickets", nil},
	{"endpoint-cut", "redsync", nil},

	{"endpoint-planned", "locks", nil},
	{"endpoint-planned", "readers", nil},
	{"endpoint-planned", "multi", nil},
	{"endpoint-planned", "permits", nil},
	{"endpoint-planned", "tickets", nil},
	{"endpoint-planned", "fair", nil},
	{"endpoint-planned", "longkinds", nil},
	{"endpoint-planned", "longtickets", nil},
	{"endpoint-planned", "redsync", nil},

	{"endpoint-back", "locks", nil},
	{"endpoint-back", "expiring", []mutant.Mutant{"AnyReturn"}},
	{"endpoint-back", "readers", nil},
	{"endpoint-back", "multi", nil},
	{"endpoint-back", "permits", nil},
	{"endpoint-back", "tickets", nil},
	{"endpoint-back", "fair", nil},
	{"endpoint-back", "longkinds", nil},
	{"endpoint-back", "longtickets", nil},
	{"endpoint-back", "redsync", []mutant.Mutant{"AnyReturn"}},

	{"address-cut", "locks", []mutant.Mutant{"SilentReplica"}},
	{"address-back", "locks", nil},

	{"shared-address-cut", "locks", nil},
	{"shared-endpoint-cut", "locks", []mutant.Mutant{"LateReport", "ProbeByAge"}},
	{"shared-endpoint-cut", "multi", nil},
	{"shared-endpoint-planned", "readers", nil},
	{"shared-endpoint-back", "locks", nil},
	{"shared-endpoint-move", "enduring", nil},
	{"shared-address-planned", "locks", nil},
	{"shared-address-move", "locks", []mutant.Mutant{"LateReport"}},
	{"shared-address-move", "enduring", nil},

	{"cluster-cut", "locks", []mutant.Mutant{"OldMaster", "BucketSeal"}},
	{"cluster-cut", "readers", nil},
	{"cluster-cut", "multi", nil},
	{"cluster-cut", "longkinds", nil},

	{"cluster-planned", "expiring", []mutant.Mutant{"BucketSeal"}},
	{"cluster-planned", "permits", nil},
	{"cluster-planned", "tickets", nil},

	{"cluster-slots", "expiring", []mutant.Mutant{"BucketSeal"}},
	{"cluster-slots", "fair", nil},

	{"sentinel-other", "locks", []mutant.Mutant{"LinkedGroups"}},
	{"cluster-stranger", "locks", []mutant.Mutant{"AnyDeployment", "AnyOwner"}},
	{"cluster-name", "enduring", []mutant.Mutant{"AnyMember"}},
}

func (s storm) name() string { return s.faults + "-" + s.workload }

func (s storm) flags() []string { return []string{"-faults", s.faults, "-workload", s.workload} }

// maxStorms is the number of seeds within which a storm has to catch a mutant. It is far more than any needs, because
// every change of the library shifts the schedules. Only a mutant that survives uses it up.
const maxStorms = 300

// testStormsCatchMutants plays each storm without the guards that it aims at. The program at path has the switches.
func testStormsCatchMutants(t *testing.T, path string) {
	for _, s := range slices.Concat(storms, failovers) {
		for _, m := range s.catches {
			t.Run(string(m), func(t *testing.T) {
				broken, seed, _ := playOn(t, path, *playFirst, maxStorms, append(s.flags(), "-mutant", string(m))...)
				require.NotEmpty(t, broken, "the mutant survived %d seeds of %s", maxStorms, s.name())
				t.Logf("%s, seed %d: %s", s.name(), seed, broken)

				broken, _, _ = playOn(t, path, seed, 1, s.flags()...)
				require.Empty(t, broken, "the seed fails with the guard, too")
			})
		}
	}

	t.Run("min-replicas-to-write stands in for the sentinels", func(t *testing.T) {
		broken, _, _ := playOn(t, path, *playFirst, 10, "-faults", "sentinel-alone", "-mutant", "Unheard")
		require.Empty(t, broken, "either guard is enough: see docs/design/proof.md")
	})

	// The remaining cases keep every guard, and show that the checkers notice a violation.
	t.Run("one node's clock jumps", func(t *testing.T) {
		broken, _, _ := playOn(t, path, *playFirst, maxStorms, "-faults", "jump", "-workload", "enduring")
		require.Contains(t, broken, "node 0 backs two tokens")
	})

	t.Run("no wake-up arrives", func(t *testing.T) {
		broken, _, _ := playOn(t, path, *playFirst, maxStorms, "-faults", "deaf")
		require.Contains(t, broken, "was not woken")
	})

	t.Run("no lock is granted after a failover", func(t *testing.T) {
		broken, _, _ := playOn(t, path, *playFirst, 1, "-faults", "headless")
		require.Regexp(t, "has granted no lock .* after the failover", broken)
	})
}
