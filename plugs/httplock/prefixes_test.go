package httplock_test

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/plugs/httplock"
	"github.com/redlock-go/redlock/redlocktest"
)

// commonKey is where 0.8 keeps the answer to alice's key "k".
var commonKey = fmt.Sprintf("idempotency:%x", sha256.Sum256([]byte("5:alice1:k")))

// wrapped is a store behind a user's type, as for metrics.
type wrapped struct{ httplock.Answers }

// table is a user's own store. It has the columns of 0.8, gives the keys no meaning, and needs time for a write.
type table struct{ *httplock.Memory }

func (s table) Get(ctx context.Context, key string) (*httplock.Answer, error) {
	return s.Memory.Get(ctx, key+".row")
}

func (s table) Put(ctx context.Context, key string, a *httplock.Answer) error {
	time.Sleep(time.Millisecond)
	row := httplock.Answer{Request: a.Request, Verifier: a.Verifier, Status: a.Status, Header: a.Header, Body: a.Body, Multipart: a.Multipart}
	return s.Memory.Put(ctx, key+".row", &row)
}

// onEachStore runs a test in virtual time with each kind of store.
func onEachStore(t *testing.T, limits httplock.Limits, test func(t *testing.T, answers httplock.Answers)) {
	for name, around := range map[string]func(*httplock.Memory) httplock.Answers{
		"Memory":       func(m *httplock.Memory) httplock.Answers { return m },
		"wrapped":      func(m *httplock.Memory) httplock.Answers { return wrapped{m} },
		"a user's own": func(m *httplock.Memory) httplock.Answers { return table{m} },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, around(httplock.NewMemoryWithLimits(time.Hour, limits))) })
		})
	}
}

// environment returns a service with a prefix. Its handler takes a second, and answers with the prefix and the request's body.
func environment(t *testing.T, answers httplock.Answers, prefix string) http.Handler {
	l, _ := redlocktest.NewLocker(t, 1, redlock.WithKeyPrefix(prefix))
	return httplock.Idempotent(l, answers, alice)(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(time.Second)
		fmt.Fprint(w, prefix)
		_, _ = io.Copy(w, r.Body)
	}))
}

// order sends the key "k", and returns the body and whether it was replayed.
func order(h http.Handler) string {
	w := post(h, "/", "", httplock.KeyHeader, "k")
	return fmt.Sprint(w.Body.String(), w.Header()[httplock.ReplayedHeader])
}

func TestPrefixes_ShareNoAnswer(t *testing.T) {
	prefixes := []string{"", "lock:", "staging:", "staging"}

	for name, apart := range map[string]time.Duration{"at once": 0, "in turn": time.Minute} {
		t.Run(name, func(t *testing.T) {
			onEachStore(t, httplock.Limits{}, func(t *testing.T, answers httplock.Answers) {
				var services sync.WaitGroup
				for i, prefix := range prefixes {
					h := environment(t, answers, prefix)
					services.Go(func() {
						time.Sleep(time.Duration(i) * apart)
						assert.Equal(t, prefix+"[]", order(h))

						time.Sleep(time.Hour - time.Second) // in turn, the answers of the earlier prefixes expire
						assert.Equal(t, prefix+"[true]", order(h))
					})
				}
				services.Wait()
			})
		})
	}
}

func TestPrefixes_SeparateShardsButNotTheirGroups(t *testing.T) {
	onEachStore(t, httplock.Limits{}, func(t *testing.T, answers httplock.Answers) {
		work := counting(http.StatusOK)
		orderAt := func(prefix, group string) string {
			l, _ := redlocktest.NewLocker(t, 1, redlock.WithKeyPrefix(prefix), redlock.WithGroupName(group))
			l, err := redlock.Shard(l).Group("orders")
			require.NoError(t, err)
			return order(httplock.Idempotent(l, answers, alice)(work))
		}

		require.Equal(t, " 1[]", orderAt("production:", "a"))
		require.Equal(t, " 1[true]", orderAt("production:", "b"), "the name has moved to another group")
		require.Equal(t, " 2[]", orderAt("staging:", "a"))
	})
}

func TestPrefixes_ShareNoReceipt(t *testing.T) {
	onEachStore(t, httplock.Limits{Bytes: 1}, func(t *testing.T, answers httplock.Answers) {
		large := strings.Repeat("x", 1000)
		for _, prefix := range []string{"production:", "staging:"} {
			h := environment(t, answers, prefix)
			require.Equal(t, prefix+large, post(h, "/", large, httplock.KeyHeader, "k").Body.String())

			receipt := post(h, "/", large, httplock.KeyHeader, "k")
			require.Equal(t, http.StatusGone, receipt.Code)
			require.Equal(t, http.Header{httplock.StatusHeader: {"200"}, httplock.ReplayedHeader: {"true"}}, receipt.Header())
		}
	})
}

func TestCommonKey_HasTheFirstAnswerForTheEarlierRelease(t *testing.T) {
	onEachStore(t, httplock.Limits{}, func(t *testing.T, answers httplock.Answers) {
		order(environment(t, answers, "production:"))
		order(environment(t, answers, "staging:"))

		stored, err := answers.Get(t.Context(), commonKey)
		require.NoError(t, err)
		require.Equal(t, "production:", string(stored.Body))
	})
}

func TestCommonKey_OfTheEarlierReleaseIsReplayedFromAFullStore(t *testing.T) {
	onEachStore(t, httplock.Limits{Keys: 1}, func(t *testing.T, answers httplock.Answers) {
		request := fmt.Sprintf("%x", sha256.Sum256([]byte("4:POST1:/0:")))
		require.NoError(t, answers.Put(t.Context(), commonKey, &httplock.Answer{Request: request, Status: http.StatusOK, Body: []byte("old")}))

		require.Equal(t, "old[true]", order(environment(t, answers, "production:")))
	})
}

func TestCommonKey_IsWrittenByTheRequestThatFillsTheStore(t *testing.T) {
	onEachStore(t, httplock.Limits{Keys: 1}, func(t *testing.T, answers httplock.Answers) {
		order(environment(t, answers, "production:"))

		_, err := answers.Get(t.Context(), commonKey)
		require.NoError(t, err)
		require.Equal(t, "Service Unavailable\n[]", order(environment(t, answers, "staging:")))
	})
}

func TestCommonKey_TakesNoRoomInAWrappedStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := environment(t, wrapped{httplock.NewMemoryWithLimits(time.Hour, httplock.Limits{Keys: 2})}, "production:")

		require.Equal(t, http.StatusOK, post(h, "/", "", httplock.KeyHeader, "1").Code)
		require.Equal(t, http.StatusOK, post(h, "/", "", httplock.KeyHeader, "2").Code)
		require.Equal(t, http.StatusServiceUnavailable, post(h, "/", "", httplock.KeyHeader, "3").Code)
	})
}
