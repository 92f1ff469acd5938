package simjobs

import (
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestMain(m *testing.M) { testmain.Run(m) }

var (
	firstSeed = flag.Uint64("sim.first", 0, "the first seed")
	seeds     = flag.Uint64("sim.seeds", 1, "how many seeds each test plays")
)

// playSeeds requires that no seed has a violation, and returns the sums of their counts. With -v it prints them.
func playSeeds(t *testing.T, play func(seed uint64) Result) map[string]int {
	t.Helper()
	sums := map[string]int{}
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		r := play(seed)
		require.Empty(t, r.Violation, "TEST_SIZE=long go test ./internal/testing/simjobs -run '%s$' -sim.first %d", t.Name(), seed)
		for event, n := range r.Counts {
			sums[event] += n
		}
	}
	var table strings.Builder
	for _, event := range slices.Sorted(maps.Keys(sums)) {
		fmt.Fprintf(&table, "\n%8d %s", sums[event], event)
	}
	t.Log(table.String())
	return sums
}
