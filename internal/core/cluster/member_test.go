package cluster

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/diag"
)

// calledBucket is one for which a call may come to wait.
type calledBucket struct{ atomic.Bool }

func (b *calledBucket) Awaited() bool { return b.Load() }

// crowded is a member whose turns are all taken.
func crowded(t *testing.T, done <-chan struct{}) *member {
	t.Helper()
	m := newMember("10.0.0.1:7000", &slowMaster{}, done)
	for range AtOnce {
		require.NoError(t, m.takeTurn(new(calledBucket)))
	}
	return m
}

func TestBucketsWithCallsConnectFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := crowded(t, nil)
		var buckets [4]calledBucket
		connects := make(chan int, len(buckets))
		for k := range buckets {
			go func() {
				assert.NoError(t, m.takeTurn(&buckets[k]))
				connects <- k
			}()
			synctest.Wait()
		}
		require.Empty(t, connects)
		buckets[3].Store(true) // after it got in line
		buckets[2].Store(true)
		for _, k := range []int{2, 3, 0, 1} {
			m.endTurn()
			require.Equal(t, k, <-connects)
		}
		m.endTurn()
		require.NoError(t, m.takeTurn(new(calledBucket)), "nobody is in line")
	})
}

func TestNobodyWaitsForAMemberAfterClose(t *testing.T) {
	done := make(chan struct{})
	m := crowded(t, done)
	m.asking <- struct{}{}
	close(done)
	require.ErrorIs(t, m.takeTurn(new(calledBucket)), diag.ErrClosed)
	require.Nil(t, m.ownView(time.Second))
}

func TestBucketsShareTheNextQuestionToAnOldMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, began := crowded(t, nil), time.Now()
		var buckets sync.WaitGroup
		answeredBy := func(question int64) {
			buckets.Go(func() { assert.Equal(t, question, m.ownView(time.Second).Owners[0].Epoch) })
			synctest.Wait()
		}
		answeredBy(1)
		for range Buckets - 1 {
			answeredBy(2) // the first was out before they came
		}
		buckets.Wait()
		require.Equal(t, 2*slowAnswer, time.Since(began))
	})
}

func TestAMemberThatRestartedGetsTheScriptsAgain(t *testing.T) {
	m := newMember("10.0.0.1:7000", nil, nil)
	require.False(t, m.hasScripts())
	m.greeted("first", true)
	m.greeted("first", false)
	require.True(t, m.hasScripts())
	m.greeted("second", false)
	require.False(t, m.hasScripts())
}
