package cluster

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/node"
)

// slowAnswer is longer than a look-up is fresh.
const slowAnswer = 3 * node.ViewFresh

// slowMaster is a Cluster of one master. Its epoch counts how often it was asked.
type slowMaster struct {
	clusterWire
	asked atomic.Int64
}

func (m *slowMaster) Nodes(addr string, _ time.Duration) (string, error) {
	epoch := m.asked.Add(1)
	time.Sleep(slowAnswer)
	return fmt.Sprintf("a %s@17000 myself,master - 0 0 %d connected 0-16383\n", addr, epoch), nil
}

func slowOwners() *Owners {
	return NewOwners(&Cluster{Addrs: []string{"10.0.0.1:7000"}, Votes: 1, Wire: &slowMaster{}})
}

// servedBy demands that the nth look-up tells a bucket its owner.
func servedBy(t *testing.T, f *Owners, bucket int, nth int64) {
	t.Helper()
	owner, err := f.Owner(bucket, time.Second)
	if assert.NoError(t, err) {
		assert.Equal(t, nth, owner.Epoch, "bucket %d", bucket)
	}
}

func TestBucketsShareASlowLookUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, began := slowOwners(), time.Now()
		var buckets sync.WaitGroup
		for k := range Buckets {
			buckets.Go(func() { servedBy(t, f, k, 1) })
		}
		buckets.Wait()
		require.Equal(t, slowAnswer, time.Since(began))
	})
}

func TestALookUpThatBeganLongBeforeServesNoBucket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := slowOwners()
		go f.Look(time.Second)
		time.Sleep(2 * node.ViewFresh)
		servedBy(t, f, 0, 2)
	})
}

func TestABucketThatWasHeldUpLooksAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := slowOwners()
		f.look <- struct{}{}
		go func() {
			f.refresh(time.Now(), time.Second)
			time.Sleep(2 * node.ViewFresh) // the process stands still
			<-f.look
		}()
		servedBy(t, f, 0, 2)
	})
}
