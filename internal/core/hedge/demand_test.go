package hedge

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/clock"
)

func TestDemand_RestsWithoutCallsOrLeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := clock.System()
		holds := false
		d := NewDemand(source, func() bool { return holds })
		require.Equal(t, Resting, d.Need())

		d.RecordCall(clock.Quick(source).Mono)
		time.Sleep(RestAfter - time.Millisecond)
		require.Equal(t, InUse, d.Need())
		time.Sleep(time.Millisecond)
		require.Equal(t, Resting, d.Need())

		holds = true
		require.Equal(t, Holding, d.Need())
	})
}
