package httplock_test

import (
	"bytes"
	"net/http"
	"runtime"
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

func TestMemory_HasTheDefaultLimitOfBytes(t *testing.T) {
	m, half := httplock.NewMemory(time.Hour), &httplock.Answer{Status: http.StatusOK, Body: make([]byte, httplock.DefaultLimitBytes/2+1)}
	require.NoError(t, m.Put(t.Context(), "a", half))
	require.NoError(t, m.Put(t.Context(), "b", half))

	a, err := m.Get(t.Context(), "a")
	require.NoError(t, err)
	require.Equal(t, http.StatusGone, a.Status)
}

func liveHeap() int {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

// The figure is that of docs/limits.md.
func TestMemory_FullTakesWhatTheManualSays(t *testing.T) {
	testmain.Long(t)
	const most = 265e6
	before, m := liveHeap(), httplock.NewMemory(time.Hour)
	header := http.Header{"Location": {"/orders/1234567"}, "Content-Type": {"application/json"}, "Idempotent-Scope": {"0123456789abcdef"}}
	answer := &httplock.Answer{Request: strings.Repeat("1f", 32), Status: http.StatusCreated, Header: header, Body: bytes.Repeat([]byte("x"), 1000)}

	for key := range httplock.DefaultLimitKeys {
		_ = m.Put(t.Context(), strconv.Itoa(key), answer)
	}

	require.Less(t, liveHeap()-before, int(most))
	_, err := m.Get(t.Context(), "new")
	require.ErrorIs(t, err, httplock.ErrFull)
}

func TestMemory_ReturnsAnswersAsTheyWere(t *testing.T) {
	m := httplock.NewMemory(time.Hour)
	for _, given := range []*httplock.Answer{
		{},
		{Request: "00ff", Multipart: "00FF", Verifier: "0ff", Status: -1, Body: []byte("cafe")},
		{Status: 201, Header: http.Header{"Deleted": nil, "Location": {"", "Location", "é"}, "": {"x"}}, Body: bytes.Repeat([]byte{0, 0xff}, 1000)},
		(&httplock.Answer{Request: "r", Status: 201}).Receipt(),
	} {
		require.NoError(t, m.Put(t.Context(), "k", given))

		got, err := m.Get(t.Context(), "k")
		require.NoError(t, err)
		require.Equal(t, given, got)
	}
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

func TestMemory_BelowASecondRefusesTheWork(t *testing.T) {
	log := outcometest.CaptureLog(t)
	l, _ := redlocktest.NewLocker(t, 1)
	work := counting(http.StatusCreated)

	refused := post(httplock.Idempotent(l, httplock.NewMemory(time.Second-1), alice)(work), "/", "", httplock.KeyHeader, "k")
	served := post(httplock.Idempotent(l, httplock.NewMemory(time.Second), alice)(work), "/", "", httplock.KeyHeader, "k")

	require.Equal(t, http.StatusInternalServerError, refused.Code)
	require.Contains(t, log.String(), "less than a second")
	require.Equal(t, " 1", served.Body.String())
}
