package election_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// Candidates in four processes, while a minority of five real servers fails at a time and
// the processes themselves are paused and killed: never two leaders, rising numbers, and
// nobody leaves. What the package says of the time without a leader holds.
func TestElectionsUnderTheFaultsOfChaos(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	const ttl = 2 * time.Second
	out, err := chaos.Run(t.Context(), chaos.Config{
		Nodes: 5, For: 40 * time.Second, Seed: 18, Names: 1, Workers: 2, TTL: ttl, Elections: true,
		Dir: filepath.Join(os.TempDir(), "redlock-election-failed"),
	})
	require.NoError(t, err)

	require.Equal(t, chaos.Clean, out.Verdict, "kept in %s: %+v", out.Kept, out.Violations)
	require.Positive(t, out.Losses, "faults ended terms")
	require.Equal(t, out.Grants, out.Fenced, "each term has a number")

	terms := chaos.Holds(out.History)
	for i, next := range terms[1:] {
		end := terms[i].To
		bound := ttl + 2*time.Second
		for _, f := range out.Faults { // who was paused or killed in the meantime may have been the next leader
			if at := time.Duration(f.AtMillis) * time.Millisecond; f.Client != "" && at > end-ttl && at < next.From {
				bound += ttl + 2*time.Second
			}
		}
		require.LessOrEqual(t, next.From-end, bound, "nobody led from %v", end)
	}
}
