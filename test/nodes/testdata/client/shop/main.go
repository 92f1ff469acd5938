// Command shop is one replica of a service behind httplock.Idempotent, with its lock and its answers on the Redis that
// its argument names. It prints its address. released_answers_test.go builds it against the previous release.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/plugs/httplock"
	"github.com/redlock-go/redlock/plugs/httplock/redisanswers"
)

// table stands for a user's own store, if its keys have an ending.
type table struct {
	inner httplock.Answers
	row   string
}

func (s table) Get(ctx context.Context, key string) (*httplock.Answer, error) {
	return s.inner.Get(ctx, key+s.row)
}

func (s table) Put(ctx context.Context, key string, a *httplock.Answer) error {
	return s.inner.Put(ctx, key+s.row, a)
}

func main() {
	namespace := flag.String("namespace", "", "of the answers")
	bytes := flag.Int("bytes", 0, "the store's limit; 0 for a store without limits")
	row := flag.String("row", "", "ends each key in the store")
	flag.Parse()

	client := redis.NewClient(&redis.Options{Addr: flag.Arg(0)})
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
	answers := redisanswers.New(client, time.Hour)
	if *bytes > 0 {
		answers = redisanswers.NewWithLimits(client, time.Hour, httplock.Limits{Bytes: *bytes})
	}
	idempotent := httplock.IdempotentWithOptions(l, table{answers, *row}, ann, httplock.Options{Namespace: *namespace}, redlock.WithWait(2*time.Second))
	log.Fatal(http.Serve(listener, idempotent(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Location", "/released")
		w.WriteHeader(http.StatusCreated)
		_, _ = io.Copy(w, r.Body)
	}))))
}
