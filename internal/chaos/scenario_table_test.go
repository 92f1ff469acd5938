package chaos

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// One server cannot play minority-holder. CheckScenarios would refuse that name, but here it stands for a choice of
// which no scenario fits.
func TestPlayScenarios_FailsIfNoScenarioCounts(t *testing.T) {
	c := Config{Nodes: 1, Scenarios: []string{"minority-holder"}}

	_, err := playScenarios(t.Context(), c)

	require.ErrorContains(t, err, "no scenario could test the lock; minority-holder: needs three")
}
