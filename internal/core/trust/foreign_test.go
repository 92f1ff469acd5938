package trust

import (
	"errors"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAForeignSealBlocksVotesWhileItIsRecordedAgain(t *testing.T) {
	d := sealingMembership("a")
	f := foreignSeal{err: errors.New("another setting"), blocksAll: true}
	d.setForeign(0, f)
	const rounds = 200_000
	var writer sync.WaitGroup
	defer writer.Wait()
	writer.Go(func() {
		for range rounds {
			d.setForeign(0, f)
		}
	})
	for range rounds {
		require.Error(t, d.ForeignError())
	}
}
