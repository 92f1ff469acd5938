package chaos

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// restless is a vote whose master is promoted anew before each of the first looks at it.
type restless struct {
	crew
	addr              string
	promotions, looks int
}

func (v *restless) master(ctx context.Context) (string, error) {
	v.looks++
	if v.looks > v.promotions {
		return v.addr, nil
	}
	return v.addr, tell(ctx, v.addr, "debug", "change-repl-id")
}

func TestAFailoverThatNobodyOrderedIsNoQuietTime(t *testing.T) {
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
		vote := &restless{addr: server.Addr(), promotions: c.promotions}
		r := &run{field: &testbed{members: []*member{{crew: vote}, {}}}}
		window := r.quiet(t.Context(), length)
		require.Equal(t, c.quiet, window.To-window.From >= length, name)
		require.Equal(t, 2*c.tries, vote.looks, name)
	}
}
