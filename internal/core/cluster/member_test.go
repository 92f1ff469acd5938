package cluster

import (
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestBucketsShareADial(t *testing.T) {
	for _, outcome := range []error{nil, syscall.ECONNREFUSED} {
		synctest.Test(t, func(t *testing.T) {
			f, w := slowOwners(t)
			w.dialTakes = slowAnswer
			w.dialErr = outcome
			m := f.retain(masterAddr)
			var buckets sync.WaitGroup
			for range Buckets {
				buckets.Go(func() {
					_, isNew, err := m.connect(t.Context())
					assert.Equal(t, outcome, err)
					assert.Equal(t, outcome == nil, isNew)
				})
			}
			buckets.Wait()
			require.EqualValues(t, 1, w.dials.Load())

			w.dialErr = nil
			_, isNew, err := m.connect(t.Context())
			require.NoError(t, err, "a failure serves only those who waited for it")
			require.Equal(t, outcome != nil, isNew)
		})
	}
}

func TestNobodyWaitsForAMemberAfterClose(t *testing.T) {
	for name, dialTakes := range map[string]time.Duration{"dialling": time.Hour, "asking": 0} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f, w := slowOwners(t)
				w.dialTakes = dialTakes
				m := f.retain(masterAddr)
				var buckets sync.WaitGroup
				for range Buckets {
					buckets.Go(func() { assert.Nil(t, m.fetchView()) })
				}
				synctest.Wait()
				began := time.Now()
				f.Unfollow()
				f.Close()
				buckets.Wait()
				require.Zero(t, time.Since(began))
			})
		})
	}
}

func TestFetchView_LateCallersShareTheNextQuery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _ := slowOwners(t)
		m := f.retain(masterAddr)
		began := time.Now()
		var buckets sync.WaitGroup
		answeredBy := func(question int64) {
			buckets.Go(func() { assert.Equal(t, question, m.fetchView().Owners[0].Epoch) })
			synctest.Wait()
		}
		answeredBy(1)
		for range Buckets - 1 {
			answeredBy(2) // the first query was sent before these callers arrived
		}
		buckets.Wait()
		require.Equal(t, 2*slowAnswer, time.Since(began))
	})
}

func TestAStaleIdleConnectionIsReplacedOnce(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(*masterConn)
		answers   bool
		dials     int
	}{
		"the server has closed it": {func(c *masterConn) { c.stale.Store(true) }, true, 2},
		"the server closes all":    {func(c *masterConn) { c.m.breaks.Store(true) }, false, 2},
		"the server hangs": {func(c *masterConn) {
			c.timeout /= 2 // before the watchdog, whose second connection is no retry of the query
			c.m.hangs.Store(true)
		}, false, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f, w := slowOwners(t)
				m := f.retain(masterAddr)
				require.NotNil(t, m.fetchView())
				c.meanwhile(m.link.Load().conn.(*masterConn))
				_, err := m.clusterNodes(t.Context())
				require.Equal(t, c.answers, err == nil, "%v", err)
				require.EqualValues(t, c.dials, w.dials.Load())
			})
		})
	}
}
