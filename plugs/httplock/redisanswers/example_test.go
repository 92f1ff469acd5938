package redisanswers_test //nolint:testableexamples // needs a server

import (
	"log"
	"net/http"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/plugs/httplock"
	"github.com/redlock-go/redlock/plugs/httplock/redisanswers"
)

type userKey struct{}

// These stand for the parts of a service. authenticate verifies the request's credentials, and puts the user's id into
// its context.
var (
	authenticate func(http.Handler) http.Handler
	create       http.Handler
)

func ExampleNew() {
	rdb := redis.NewClient(&redis.Options{Addr: "localhost:6379"})
	locker, err := redlock.New(redlock.Universal(rdb), redlock.WithKeyPrefix("shop:production:"))
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()
	mux := http.NewServeMux()

	answers := redisanswers.New(rdb, 24*time.Hour)
	user := func(r *http.Request) string { id, _ := r.Context().Value(userKey{}).(string); return id }
	mux.Handle("POST /orders", authenticate(httplock.Idempotent(locker, answers, user)(create)))
}
