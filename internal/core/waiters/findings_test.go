package waiters

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// lineInOutage returns the line of one node that has refused writes. Its last poll shows the lock as free.
func lineInOutage() (*Lines[int, int], *line[int, int]) {
	ls := &Lines[int, int]{began: time.Now()}
	li := &line[int, int]{unwritable: errors.New("OOM")}
	li.nodes = 1
	li.quorum = 1
	li.views = []*nodeView{{}}
	ls.recordBlocked(li, time.Second)
	return ls, li
}

func TestFindings_AGrantEndsAnOutage(t *testing.T) {
	ls, li := lineInOutage()
	require.Error(t, li.findings.Outage)

	ls.recordWin(li, 2*time.Second)
	ls.recordBlocked(li, 3*time.Second)
	want := Findings{FailedAt: ls.began.Add(time.Second), HeldFrom: ls.began.Add(2 * time.Second), HeldAt: ls.began.Add(3 * time.Second)}
	require.Equal(t, want, li.findings)
}

func TestOnlyAPollThatShowsAKeyEndsAnOutage(t *testing.T) {
	_, li := lineInOutage()
	require.False(t, li.isReportAFinding(2*time.Second))

	li.views[0].Seen = []backend.KeyState{{Token: "other"}}
	require.True(t, li.isReportAFinding(2*time.Second))
}

func TestOnlyAPollWithAnEntryShowsThatWritesWork(t *testing.T) {
	ls, li := lineInOutage()
	ls.watchWrites(li, 2*time.Second)
	require.Error(t, li.unwritable)

	li.sentNumber = 1
	ls.watchWrites(li, 3*time.Second)
	require.NoError(t, li.unwritable)
}
