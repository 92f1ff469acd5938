package marker

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/holders"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

func TestSweeperForgetsHoldersPastItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := Sweeper{Set: &nodeset.Set{}}
		s.Set.Clock = clock.System()
		s.Set.MaxTTL = time.Minute
		for i := range 3 * maxAlive {
			h := holders.Holder{Key: strconv.Itoa(i), Token: "t"}
			s.rememberAlive(h)
			require.True(t, s.alive[h])
			require.LessOrEqual(t, len(s.alive), maxAlive)
		}
	})
}
