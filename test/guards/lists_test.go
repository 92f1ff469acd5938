package guards_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/simclient"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestSimulationLists(t *testing.T) {
	for i := range max(testmain.Share(t, *simclient.Seeds)/5, 1) {
		seed := uint64(*simclient.FirstSeed + i)
		sin, log := playLists(t, seed)
		require.Empty(t, sin, "seed %d: %v", seed, log)
	}
}
