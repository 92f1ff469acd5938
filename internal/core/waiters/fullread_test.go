package waiters

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestFullReadsOfManySemaphoresAreForgotten(t *testing.T) {
	type none = struct{}
	ls := &Lines[none, none]{fullReads: make(map[string]time.Duration)}
	li := &line[none, none]{}
	li.Locks = fewPermits + 1
	li.Callers = []*Waiter[none, none]{{}}

	for i := range 3 * maxFullReads {
		li.name = strconv.Itoa(i)
		require.True(t, ls.planRead(li, 0), "the first read of a semaphore")
		require.False(t, ls.planRead(li, PollEvery), "its next poll")
		require.LessOrEqual(t, len(ls.fullReads), maxFullReads)
	}
}
