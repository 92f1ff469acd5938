package fence_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"time"

	"github.com/redlock-go/redlock/fence"
)

func ExampleGate() {
	var gate fence.Gate // in the process that owns the resource
	balance := 100
	withdraw := func(cents int) func() error {
		return func() error { // reads, decides and writes inside the gate
			if balance < cents {
				return errors.New("too little")
			}
			balance -= cents
			return nil
		}
	}
	fmt.Println(gate.Do("account:7", 8, withdraw(70))) // 8 is uint64(lease.Fence())
	err := gate.Do("account:7", 7, withdraw(20))       // the holder before was paused, and its lease has expired
	fmt.Println(errors.Is(err, fence.ErrStale), balance)
	// Output:
	// <nil>
	// true 30
}

// stock saves its gate's fencing tokens with its data, so that they survive a restart. A real program would use a
// file or a table instead of the map.
type stock struct {
	*fence.Gate

	mu      *sync.Mutex
	numbers map[string]uint64
}

// Do raises the gate to the saved token, and saves the new token before the holder reads or writes.
func (s *stock) Do(key string, n uint64, write func() error) error {
	s.mu.Lock()
	kept := s.numbers[key]
	s.mu.Unlock()
	s.Raise(key, kept)
	return s.Gate.Do(key, n, func() error {
		s.mu.Lock()
		s.numbers[key] = n
		s.mu.Unlock()
		return write()
	})
}

func ExampleGate_durable() {
	disk, mu := make(map[string]uint64), new(sync.Mutex)
	write := func() error { return nil }
	_ = (&stock{new(fence.Gate), mu, disk}).Do("bolts", 8, write)
	err := (&stock{new(fence.Gate), mu, disk}).Do("bolts", 7, write) // another process, and a late holder
	fmt.Println(errors.Is(err, fence.ErrStale))
	// Output: true
}

func ExampleMiddleware() {
	invoice := func(r *http.Request) string { return r.URL.Path }
	store := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	signedIn := func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if _, _, ok := r.BasicAuth(); !ok {
				w.WriteHeader(http.StatusUnauthorized)
				return
			}
			next.ServeHTTP(w, r)
		})
	}
	// Authentication and the timeout both belong before the gate.
	gated := fence.Middleware(new(fence.Gate), invoice)(store)
	service := signedIn(http.TimeoutHandler(gated, time.Minute, "too slow"))

	for _, n := range []uint64{fence.Most, 7, 8, 7} {
		r := httptest.NewRequest(http.MethodPut, "/invoice/42", http.NoBody)
		fence.SetHeader(r.Header, n) // the client's side: uint64(lease.Fence())
		if n != fence.Most {
			r.SetBasicAuth("host-7", "secret")
		}
		w := httptest.NewRecorder()
		service.ServeHTTP(w, r)
		fmt.Println(n, w.Code)
	}
	// Output:
	// 9007199254740991 401
	// 7 204
	// 8 204
	// 7 412
}
