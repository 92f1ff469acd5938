// Command worker is a service that has a Redis client, a Prometheus registry, tracing and a shutdown sequence, and
// takes the lock into all of them. docs/service.md explains the calls, and deploy/kubernetes runs it.
//
// The first replica migrates the data, all replicas answer HTTP, and one does the work that only one may do.
//
//	DATA           the service's Redis, as redis://host:6379
//	ENVIRONMENT    production unless given; each has its own locks and data, and "test" takes a throw-away server
//	REDLOCK_NODES  the lock's own servers, if it has any; redlock.FromEnv then reads all of the lock's settings,
//	               so any environment but production needs a REDLOCK_PREFIX
//	ADDR           where to listen, :8080 unless given
package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"net"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/otelredlock"
	"github.com/redlock-go/redlock/promredlock"
)

const production = "production"

func main() {
	signalled, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(signalled); err != nil {
		log.Fatal(err)
	}
}

// run serves until signalled ends.
func run(signalled context.Context) error {
	data, err := redis.ParseURL(os.Getenv("DATA"))
	if err != nil {
		return fmt.Errorf("DATA: %w", err)
	}
	var rdb redis.UniversalClient = redis.NewClient(data)
	defer rdb.Close()
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector())

	environment := cmp.Or(os.Getenv("ENVIRONMENT"), production)
	locker, err := newLocker(rdb, registry, environment)
	if err != nil {
		return err
	}
	defer locker.Close() // for the paths that never reach Shutdown

	listener, err := (&net.ListenConfig{}).Listen(signalled, "tcp", cmp.Or(os.Getenv("ADDR"), ":8080"))
	if err != nil {
		return err
	}
	log.Printf("listening on %s", listener.Addr())
	w := &worker{locker: locker, data: rdb, registry: registry, environment: environment, drain: requestsGrace}
	return w.serve(signalled, listener)
}

// newLocker makes the process's one Locker, which reports to the service's registry and to its global tracer.
func newLocker(rdb redis.UniversalClient, registry prometheus.Registerer, environment string) (*redlock.Locker, error) {
	metrics := promredlock.NewWithNames(func(name string) string {
		class, _, _ := strings.Cut(name, ":") // "invoice" for "invoice:42"
		return class
	})
	traces, err := otelredlock.Hooks()
	if err != nil {
		return nil, err
	}
	opts := []redlock.Option{
		redlock.WithHooks(metrics.Hooks()),
		redlock.WithHooks(traces),
		redlock.WithProcessLabel(), // "redlock ls" shows the holder's host and process
	}
	locker, err := connect(rdb, environment, opts)
	if err != nil {
		return nil, err
	}
	metrics.Watch(locker)
	registry.MustRegister(metrics)
	return locker, nil
}

// connect returns a Locker on the lock's own servers if there are any, and else on the service's Redis.
func connect(rdb redis.UniversalClient, environment string, opts []redlock.Option) (*redlock.Locker, error) {
	if os.Getenv("REDLOCK_NODES") != "" {
		if environment != production && os.Getenv("REDLOCK_PREFIX") == "" {
			return nil, fmt.Errorf("ENVIRONMENT=%s would take production's locks on REDLOCK_NODES; set REDLOCK_PREFIX=worker:%[1]s: for it", environment)
		}
		return redlock.FromEnv(opts...)
	}
	opts = append(opts, redlock.WithKeyPrefix("worker:"+environment+":"))
	if environment == "test" {
		opts = append(opts, redlock.WithUnsafeTestMode())
	}
	return redlock.New(redlock.Universal(rdb), opts...)
}
