package httplock_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/plugs/httplock"
	"github.com/redlock-go/redlock/redlocktest"
)

// newLocker is a Locker on three nodes that are initialised.
func newLocker() *redlock.Locker {
	l, err := redlock.New(redlocktest.NewNodes(3).Nodes()) // in a service: redlock.ParseNodes
	if err == nil {
		err = l.InitForce(context.Background()) // only for nodes that a test has made
	}
	if err != nil {
		panic(err)
	}
	return l
}

func ExampleOneAtATime() {
	locker := newLocker()
	defer locker.Close()
	mux := http.NewServeMux()
	var pay http.HandlerFunc = func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(w, "paid order", r.PathValue("id"))
	}

	order := func(r *http.Request) string { return "order:" + r.PathValue("id") }
	mux.Handle("POST /orders/{id}/pay", httplock.OneAtATime(locker, order)(pay)) // 409 while the lock is held

	w := httptest.NewRecorder()
	mux.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/orders/7/pay", nil))
	fmt.Print(w.Code, " ", w.Body)
	// Output: 200 paid order 7
}

type userKey struct{}

// authenticate stands for the authentication of a service.
func authenticate(next http.Handler) http.Handler {
	users := map[string]string{"Bearer token-of-ann": "ann"}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if id, ok := users[r.Header.Get("Authorization")]; ok {
			next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), userKey{}, id)))
		} else {
			w.WriteHeader(http.StatusUnauthorized)
		}
	})
}

func ExampleIdempotent() {
	locker := newLocker()
	defer locker.Close()
	mux := http.NewServeMux()
	orders := 0
	var create http.HandlerFunc = func(w http.ResponseWriter, _ *http.Request) {
		orders++
		w.WriteHeader(http.StatusCreated)
		fmt.Fprintln(w, "order", orders)
	}

	answers := httplock.NewMemory(24 * time.Hour) // for a single process; several need redisanswers.New
	// authenticate verifies the request's credentials, and puts the user's id into its context.
	user := func(r *http.Request) string { id, _ := r.Context().Value(userKey{}).(string); return id }
	mux.Handle("POST /orders", authenticate(httplock.Idempotent(locker, answers, user)(create)))

	for range 2 { // the client did not get the first answer
		r := httptest.NewRequest(http.MethodPost, "/orders", strings.NewReader("a book"))
		r.Header.Set("Authorization", "Bearer token-of-ann")
		r.Header.Set(httplock.KeyHeader, "8e03978e-40d5")
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, r)
		fmt.Print(w.Code, " ", w.Body)
	}
	// Output:
	// 201 order 1
	// 201 order 1
}

func ExampleIdempotentWithOptions() {
	locker := newLocker()
	defer locker.Close()
	user := func(*http.Request) string { return "" } // the service has one trusted client

	answers := httplock.NewMemoryWithLimits(24*time.Hour, httplock.Limits{Bytes: 1 << 30}) // or redisanswers.NewWithLimits
	idempotent := httplock.IdempotentWithOptions(locker, answers, user, httplock.Options{
		AllowEmptyUser: true, RequireKey: true, MaxAnswerBytes: 8 << 20,
	})

	w := httptest.NewRecorder()
	idempotent(http.NotFoundHandler()).ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/orders", nil))
	fmt.Print(w.Code, " ", w.Body)
	// Output: 400 Idempotency-Key must have 1 to 255 bytes: send a new UUID, and the same one with each retry
}
