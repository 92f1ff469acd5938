package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/election"
	"github.com/redlock-go/redlock/fence/fenceredis"
	"github.com/redlock-go/redlock/plugs/httplock"
)

// How long a shutdown waits for the requests, and then for the holders. Together they stay below the grace period of
// whoever sends the signal, which is 30 s in Kubernetes.
const (
	requestsGrace = 15 * time.Second
	holdersGrace  = 5 * time.Second
)

// worker is one replica.
type worker struct {
	locker      *redlock.Locker
	data        redis.UniversalClient
	registry    prometheus.Gatherer
	environment string
	drain       time.Duration // how long a shutdown waits for requests
	migrated    atomic.Bool
}

// key returns the key of an item of the data. Environments have locks of their own, so they must not share data. The keys
// of one environment are in one slot of a Cluster.
func (w *worker) key(item string) string {
	if w.environment == production {
		return "{worker}:" + item
	}
	return "{worker:" + w.environment + "}:" + item
}

// serve answers requests and runs the background work until signalled ends or one of them fails. Then it leaves in
// order, so that the next leader begins as soon as this one has stopped, and not after a TTL.
func (w *worker) serve(signalled context.Context, listener net.Listener) (err error) {
	server := &http.Server{Handler: w.handler(), ReadHeaderTimeout: 5 * time.Second}
	background := context.WithoutCancel(signalled) // the leader keeps leading while requests drain
	ended := make(chan error, 2)
	go func() { ended <- server.Serve(listener) }()
	go func() { ended <- w.work(background) }()
	select {
	case <-signalled.Done():
	case err = <-ended:
	}

	requests, cancel := context.WithTimeout(background, w.drain)
	defer cancel()
	err = errors.Join(err, server.Shutdown(requests)) // requests first: they may need locks

	holders, cancel := context.WithTimeout(background, holdersGrace) // separate, in case a request hangs
	defer cancel()
	return errors.Join(err, w.locker.Shutdown(holders)) // tells the holders to stop, and waits for them
}

// work migrates the data, and then campaigns until the Locker is shut down.
func (w *worker) work(ctx context.Context) error {
	if err := w.migrate(ctx); err != nil {
		return err
	}
	return election.New(w.locker, "reports").Run(ctx, w.lead)
}

// handler has the service's routes.
func (w *worker) handler() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(w.registry, promhttp.HandlerOpts{}))
	mux.HandleFunc("GET /livez", func(http.ResponseWriter, *http.Request) {}) // a restart of the process fixes no Redis
	mux.HandleFunc("GET /readyz", func(rw http.ResponseWriter, r *http.Request) {
		err := w.locker.Health(r.Context()).Err()
		if !w.migrated.Load() {
			err = errors.Join(errors.New("the data is not migrated yet"), err)
		}
		if err != nil {
			http.Error(rw, err.Error(), http.StatusServiceUnavailable)
		}
	})
	perInvoice := httplock.OneAtATime(w.locker, func(r *http.Request) string { return "invoice:" + r.PathValue("id") })
	mux.Handle("POST /invoices/{id}/send", perInvoice(http.HandlerFunc(w.sendInvoice)))
	return mux
}

// sendInvoice runs under the invoice's lock. The request's context ends if that lock is lost.
func (w *worker) sendInvoice(rw http.ResponseWriter, r *http.Request) {
	times, err := w.data.HIncrBy(r.Context(), w.key("sent"), r.PathValue("id"), 1).Result()
	if err != nil {
		http.Error(rw, "the invoice may not have been sent", http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintf(rw, "sent %d times\n", times)
}

// migrate is done by the first replica; the others wait for it, and find nothing to do. A step may be
// repeated after a crash. The fencing token keeps out a replica that stood still meanwhile.
func (w *worker) migrate(ctx context.Context) error {
	schemaKey := w.key("schema")
	migrations := [][]any{ // each brings the data from one version to the next
		{"SET", w.key("reports"), 0, "NX"},
		{"PERSIST", w.key("reports")},
	}
	err := w.locker.Do(ctx, "migrations", func(ctx context.Context) error {
		lease, _ := redlock.FromContext(ctx)
		n := uint64(lease.Fence())
		version, err := w.readVersion(ctx, schemaKey, n)
		if err != nil {
			return err
		}
		for ; version < len(migrations); version++ {
			if _, err := fenceredis.Do(ctx, w.data, schemaKey, n, migrations[version]...); err != nil && !errors.Is(err, redis.Nil) {
				return err
			}
			if _, err := fenceredis.Do(ctx, w.data, schemaKey, n, "SET", schemaKey, version+1); err != nil {
				return err
			}
			log.Printf("migrated the data to version %d", version+1)
		}
		return nil
	}, redlock.WithFencing())
	w.migrated.Store(err == nil)
	return err
}

// readVersion returns the version of the data. A fenced command runs on the master, where a plain GET may reach a
// replica or a cache that lacks the last migration.
func (w *worker) readVersion(ctx context.Context, schemaKey string, n uint64) (int, error) {
	version, err := fenceredis.Do(ctx, w.data, schemaKey, n, "GET", schemaKey)
	if version == nil {
		return 0, err
	}
	return strconv.Atoi(fmt.Sprint(version))
}

// lead writes a report every second, while no other replica does.
func (w *worker) lead(ctx context.Context, term election.Term) error {
	log.Printf("leading, term %d", term.Fence)
	defer log.Print("stopped leading")
	reportsKey := w.key("reports")
	for every := time.NewTicker(time.Second); ; {
		select {
		case <-ctx.Done():
			every.Stop()
			return context.Cause(ctx)
		case <-every.C:
		}
		if _, err := fenceredis.Do(ctx, w.data, reportsKey, uint64(term.Fence), "INCR", reportsKey); err != nil && ctx.Err() == nil {
			log.Printf("a report failed: %v", err)
		}
	}
}
