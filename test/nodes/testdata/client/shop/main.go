// Command shop is one replica of a service behind httplock.Idempotent, with its lock and its answers on the Redis that
// its argument names. It prints its address. released_answers_test.go builds it against the previous release.
package main

import (
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/plugs/httplock"
	"github.com/redlock-go/redlock/plugs/httplock/redisanswers"
)

func main() {
	client := redis.NewClient(&redis.Options{Addr: os.Args[1]})
	l, err := redlock.New([]redlock.Node{redlock.Client(client)}, redlock.WithNodeTimeout(2*time.Second))
	if err != nil {
		log.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(listener.Addr())
	ann := func(*http.Request) string { return "ann" }
	idempotent := httplock.Idempotent(l, redisanswers.New(client, time.Hour), ann, redlock.WithWait(2*time.Second))
	log.Fatal(http.Serve(listener, idempotent(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Location", "/released")
		w.WriteHeader(http.StatusCreated)
		_, _ = io.Copy(w, r.Body)
	}))))
}
