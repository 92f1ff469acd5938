package httplock_test

import (
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/plugs/httplock"
	"github.com/redlock-go/redlock/plugs/internal/outcome/outcometest"
	"github.com/redlock-go/redlock/redlocktest"
)

// Each answer is kept for an hour from its own Put, and no longer.
func TestMemoryForgets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := httplock.NewMemory(time.Hour)
		have := func(key string) bool {
			a, err := m.Get(t.Context(), key)
			require.NoError(t, err)
			return a != nil
		}

		require.NoError(t, m.Put(t.Context(), "a", new(httplock.Answer)))
		time.Sleep(time.Hour - time.Second)
		require.NoError(t, m.Put(t.Context(), "b", new(httplock.Answer)))
		require.True(t, have("a"))

		time.Sleep(time.Second)
		require.False(t, have("a"))
		require.True(t, have("b"))
	})
}

func TestMemoryKeepsReceiptsOfTheOldestAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1)
		h := httplock.Idempotent(l, httplock.NewMemoryWithLimits(time.Hour, httplock.Limits{Bytes: 2500}), alice)(counting(http.StatusCreated))
		sizes := []int{10, 1000, 1000, 1000, 3000} // a receipt would save nothing on the first
		all := func() (statuses []int) {
			for key, size := range sizes {
				statuses = append(statuses, post(h, "/", strings.Repeat("x", size), httplock.KeyHeader, strconv.Itoa(key)).Code)
			}
			return statuses
		}

		for range 2 { // answers that expire make room
			require.Equal(t, []int{201, 201, 201, 201, 201}, all())
			require.Equal(t, []int{201, 410, 201, 201, 410}, all())
			time.Sleep(time.Hour)
		}
	})
}

func TestAFullMemoryRefusesNewKeysBeforeTheWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1)
		h := httplock.Idempotent(l, httplock.NewMemoryWithLimits(time.Hour, httplock.Limits{Keys: 1}), alice)(counting(http.StatusCreated))
		post(h, "/", "", httplock.KeyHeader, "old")
		require.Equal(t, http.StatusServiceUnavailable, post(h, "/", "", httplock.KeyHeader, "new").Code)
		require.Equal(t, " 1", post(h, "/", "", httplock.KeyHeader, "old").Body.String())

		time.Sleep(time.Hour)
		require.Equal(t, " 2", post(h, "/", "", httplock.KeyHeader, "new").Body.String())
	})
}

func TestOnlyMemoryWithLimitsHasTheDefaultLimitOfBytes(t *testing.T) {
	half := &httplock.Answer{Status: http.StatusOK, Body: make([]byte, httplock.DefaultLimitBytes/2+1)}
	for want, m := range map[int]*httplock.Memory{
		http.StatusOK:   httplock.NewMemory(time.Hour),
		http.StatusGone: httplock.NewMemoryWithLimits(time.Hour, httplock.Limits{}),
	} {
		require.NoError(t, m.Put(t.Context(), "a", half))
		require.NoError(t, m.Put(t.Context(), "b", half))
		a, err := m.Get(t.Context(), "a")
		require.NoError(t, err)
		require.Equal(t, want, a.Status)
	}
}

func TestNewMemoryHasNoLimitOfKeys(t *testing.T) {
	testmain.Long(t)
	m, answer := httplock.NewMemory(time.Hour), new(httplock.Answer)
	for key := range httplock.DefaultLimitKeys {
		_ = m.Put(t.Context(), strconv.Itoa(key), answer)
	}
	_, err := m.Get(t.Context(), "new")
	require.NoError(t, err)
}

func TestMemoryWithoutADurationKeepsAnswersForEver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, m := range []*httplock.Memory{httplock.NewMemory(0), httplock.NewMemory(-1), httplock.NewMemoryWithLimits(0, httplock.Limits{})} {
			require.NoError(t, m.Put(t.Context(), "k", new(httplock.Answer)))
			time.Sleep(10_000 * time.Hour)
			a, err := m.Get(t.Context(), "k")
			require.NoError(t, err)
			require.NotNil(t, a)
		}
	})
}

func TestMemoryWarnsOfADurationBelowASecond(t *testing.T) {
	log := outcometest.CaptureLog(t)
	httplock.NewMemory(0)
	httplock.NewMemory(time.Second)
	require.Empty(t, log.String())
	httplock.NewMemory(86400)
	require.Contains(t, log.String(), "less than a second")
}
