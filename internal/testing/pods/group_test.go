package pods

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestMain(m *testing.M) { testmain.Run(m) }

func TestANameMovesWhileTheOldPodRuns(t *testing.T) {
	testmain.Long(t)
	Isolate(t, func() {
		g := Start(t)
		old := g.Master()
		requireNameLeadsTo := func(pod *Pod) {
			found, err := net.DefaultResolver.LookupHost(t.Context(), old.Name)
			require.NoError(t, err)
			require.Equal(t, []string{pod.IP}, found)
		}
		requireNameLeadsTo(old)

		successor := g.Replace(0)
		requireNameLeadsTo(successor)
		for _, pod := range []*Pod{old, successor} {
			require.EqualValues(t, 1, pod.Server.Incr(t.Context(), "orders").Val(), "each is a master with data of its own")
		}
	})
}
