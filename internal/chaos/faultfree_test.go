package chaos

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// flappingSet is a node whose master seems newly promoted at each of the first lookups.
type flappingSet struct {
	replicaSet
	addr                string
	promotions, lookups int
}

func (v *flappingSet) master(ctx context.Context) (string, error) {
	v.lookups++
	if v.lookups > v.promotions {
		return v.addr, nil
	}
	return v.addr, sendCommand(ctx, v.addr, "debug", "change-repl-id")
}

func TestAnUnplannedFailoverRestartsTheFaultFreePeriod(t *testing.T) {
	const length = time.Millisecond
	server := redistest.Start(t, 1, redisproc.Options{})[0]
	for name, c := range map[string]struct {
		promotions, tries int
		quiet             bool
	}{
		"none":         {0, 1, true},
		"in the first": {2, 2, true},
		"without end":  {100, quietTries, false},
	} {
		vote := &flappingSet{addr: server.Addr(), promotions: c.promotions}
		r := &run{testbed: &testbed{members: []*member{{replicaSet: vote}, {}}}}
		window := r.awaitFaultFree(t.Context(), length)
		require.Equal(t, c.quiet, window.To-window.From >= length, name)
		require.Equal(t, 2*c.tries, vote.lookups, name)
	}
}
