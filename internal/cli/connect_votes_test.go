package cli

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

func TestAFullClusterMasterIsReportedByTopAndByAffectedWaiters(t *testing.T) {
	for full := range 3 {
		synctest.Test(t, func(t *testing.T) {
			f := locktest.NewFakeCluster(3, 3)
			l := locktest.OverFake(t, f.Votes(1, 0), locktest.NoLog)
			require.NoError(t, l.InitForce(t.Context()))
			for _, op := range []backend.Op{backend.Acquire, backend.Try} {
				f.Mems[full].Refuse(op, errors.New("OOM command not allowed"))
			}

			require.Contains(t, (&topCmd{Pattern: "x"}).poll(t.Context(), l, &holderCounter{}).nodes.String(), "OOM")
			for i := range 10 {
				c := &runCmd{Name: fmt.Sprint("job", i), Permits: pointerTo(1)}
				_, err := l.TryAcquire(t.Context(), c.Name+"#0")
				require.Equal(t, err != nil, strings.Contains(c.describeWait(t.Context(), l, redlock.Status{}), "OOM"))
			}
		})
	}
}

func TestWithVotes_CountsAMissingPermissionAsNoVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 1)
		l := locktest.OverMem(t, mems, locktest.NoLog)
		_, err := l.TryAcquire(t.Context(), "job")
		require.NoError(t, err)

		mems[0].Refuse(backend.Try, errors.New("NOPERM no access"))
		require.Contains(t, holderOf(withVotes(t.Context(), l, redlock.Status{}, "job")), "NOPERM")
	})
}
