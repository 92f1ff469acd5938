package sentinel

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSightOf_JudgesByRunIDAndLastINFO(t *testing.T) {
	for name, c := range map[string]struct {
		runID, lastInfo string
		age             time.Duration
		want            Sight
	}{
		"it has a run_id":               {"abc", "900", time.Hour, Sees},
		"just after a failover":         {"", "7969", time.Second, Blank},
		"its next INFO is overdue":      {"", "20000", 13 * time.Second, Blind},
		"it has never received an INFO": {"", "0", time.Second, Blind},
	} {
		require.Equal(t, c.want, sightOf(map[string]string{"runid": c.runID, "info-refresh": c.lastInfo}, c.age), name)
	}
}

// Sentinel c knows fewer sentinels than its quorum, so it is a stray. Its report does not make a majority for the new run
// ID.
func TestAStraysRunIDDoesNotCount(t *testing.T) {
	v := newMergedView("g", 3)
	v.learn("a", Report{Known: true, Master: "m:1", RunID: "old"})
	v.learn("b", Report{Known: true, Master: "m:1", RunID: "new"})
	v.learn("c", Report{Known: true, Master: "m:1", RunID: "new", Quorum: 4})
	_, ok := v.master()
	require.False(t, ok)
}
