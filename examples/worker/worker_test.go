package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// asService makes the test binary run main, so that a replica is a process that gets real signals.
const asService = "WORKER_TEST_AS_SERVICE"

// patience bounds the wait for what is sure to come.
const patience = time.Minute

func TestMain(m *testing.M) {
	if os.Getenv(asService) != "" {
		main()
		return
	}
	testmain.Run(m)
}

// replica is a process of the service.
type replica struct {
	cmd  *exec.Cmd
	addr string
	wait func() error

	mu    sync.Mutex
	lines []logLine
}

type logLine struct {
	text string
	at   time.Time
}

func start(tb testing.TB, env ...string) *replica {
	tb.Helper()
	r := &replica{cmd: exec.CommandContext(tb.Context(), os.Args[0])}
	r.cmd.Env = slices.Concat(os.Environ(), []string{asService + "=1", "ADDR=127.0.0.1:0", "REDLOCK_NODES="}, env)
	stderr, err := r.cmd.StderrPipe()
	require.NoError(tb, err)
	require.NoError(tb, r.cmd.Start())
	var reading sync.WaitGroup
	reading.Go(func() {
		for lines := bufio.NewScanner(stderr); lines.Scan(); {
			r.note(lines.Text())
		}
	})
	r.wait = sync.OnceValue(func() error { reading.Wait(); return r.cmd.Wait() })
	tb.Cleanup(func() { _ = r.wait() }) // the test's context has killed it
	_, r.addr, _ = strings.Cut(r.await(tb, "listening on ").text, "listening on ")
	return r
}

func (r *replica) note(text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lines = append(r.lines, logLine{text, time.Now()})
}

// logged returns the first line of the log that has text; the zero line for none.
func (r *replica) logged(text string) logLine {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, line := range r.lines {
		if strings.Contains(line.text, text) {
			return line
		}
	}
	return logLine{}
}

// String returns the whole log.
func (r *replica) String() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	var all strings.Builder
	for _, line := range r.lines {
		all.WriteString("\n" + line.text)
	}
	return all.String()
}

func (r *replica) await(tb testing.TB, text string) logLine {
	tb.Helper()
	require.Eventually(tb, func() bool { return r.logged(text).text != "" }, patience, time.Millisecond, "%q in %v", text, r)
	return r.logged(text)
}

// stop ends the replica as a roll-out does.
func (r *replica) stop(tb testing.TB) {
	tb.Helper()
	require.NoError(tb, r.cmd.Process.Signal(syscall.SIGTERM))
	require.NoError(tb, r.wait(), "%v", r)
}

// ask returns the status and the body of an answer, or the error, as one text.
func (r *replica) ask(method, path string) string {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: patience}
	req, err := http.NewRequestWithContext(context.Background(), method, "http://"+r.addr+path, nil)
	if err != nil {
		return err.Error()
	}
	resp, err := client.Do(req)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	return resp.Status + "\n" + string(body)
}

func (r *replica) awaitAnswer(tb testing.TB, method, path, want string) {
	tb.Helper()
	require.Eventually(tb, func() bool { return strings.Contains(r.ask(method, path), want) }, patience, 10*time.Millisecond, "%q from %s; %v", want, path, r)
}

// deployment is the data's server and three nodes of the lock.
type deployment struct {
	nodes    []*faultproxy.Proxy
	operator *redlock.Locker
	env      []string
}

func deploy(tb testing.TB, roundTrip, ttl time.Duration) deployment {
	tb.Helper()
	var d deployment
	var addrs []string
	servers := redistest.Start(tb, 4, redisproc.Options{})
	for _, s := range servers[1:] {
		p, err := faultproxy.New(s.Addr())
		require.NoError(tb, err)
		tb.Cleanup(p.Close)
		p.Set(faultproxy.Fault{DelayUp: roundTrip / 2, DelayDown: roundTrip / 2})
		d.nodes, addrs = append(d.nodes, p), append(addrs, p.Addr())
	}

	nodes, err := redlock.ParseNodes(addrs...)
	require.NoError(tb, err)
	d.operator, err = redlock.New(nodes, redlock.WithMaxTTL(ttl), redlock.WithNodeTimeout(2*time.Second))
	require.NoError(tb, err)
	tb.Cleanup(func() { _ = d.operator.Close() })
	require.NoError(tb, d.operator.InitForce(tb.Context()))

	d.env = []string{
		"DATA=redis://" + servers[0].Addr(), "REDLOCK_NODES=" + strings.Join(addrs, ","), "REDLOCK_NODE_TIMEOUT=2s",
		"REDLOCK_TTL=" + ttl.String(), "REDLOCK_MAX_TTL=" + ttl.String(),
	}
	return d
}

// startSuccessor starts a replica, and waits until it is ready and stands in the queue of the election.
func (d deployment) startSuccessor(tb testing.TB) *replica {
	tb.Helper()
	r := start(tb, d.env...)
	r.awaitAnswer(tb, "GET", "/readyz", "200 OK")
	require.Eventually(tb, func() bool {
		state, err := d.operator.Inspect(tb.Context(), "reports")
		return err == nil && len(state.Waiting) > 0
	}, patience, 10*time.Millisecond)
	return r
}

// The TTL is an hour, so a successor that leads at all has not waited for a key to expire.
func TestRollingRestart(t *testing.T) {
	d := deploy(t, 10*time.Millisecond, time.Hour)
	old := start(t, d.env...)
	old.await(t, "migrated the data to version 2")
	old.await(t, "leading, term")
	next := d.startSuccessor(t)
	require.Zero(t, next.logged("migrated"), "nothing was left to do")
	require.Zero(t, next.logged("leading"), "one at a time")
	state, err := d.operator.Inspect(t.Context(), "reports")
	require.NoError(t, err)
	require.Contains(t, state.Label, fmt.Sprint(" pid ", old.cmd.Process.Pid))

	old.stop(t)
	require.NotZero(t, old.logged("stopped leading"))
	next.await(t, "leading, term")
	require.Equal(t, "200 OK\nsent 1 times\n", next.ask("POST", "/invoices/42/send"))
	metrics := next.ask("GET", "/metrics")
	require.Contains(t, metrics, "go_goroutines")
	require.Contains(t, metrics, `redlock_acquire_attempts_count{redlock_name="invoice",redlock_outcome="acquired"`)

	d.nodes[0].Close()
	d.nodes[1].Close()
	next.awaitAnswer(t, "GET", "/readyz", "no quorum")
	require.Contains(t, next.ask("POST", "/invoices/43/send"), "503")
	require.Contains(t, next.ask("GET", "/livez"), "200 OK")
	next.stop(t)
}

// The server is new, and nobody has run init. The other environment is in its quarantine on the same server.
func TestOnTheServicesOwnRedis(t *testing.T) {
	server := redistest.Start(t, 1, redisproc.Options{})[0]
	data := "DATA=redis://" + server.Addr()
	staging := start(t, data, "ENVIRONMENT=staging")
	staging.awaitAnswer(t, "GET", "/readyz", "quarantine")
	test := start(t, data, "ENVIRONMENT=test")
	test.await(t, "leading, term")
	require.EqualValues(t, 1, redistest.Admin(t, server).Exists(t.Context(), "worker:test:reports").Val())
	test.stop(t)
	staging.stop(t)
}

// With shared data, the fencing token of one environment's leader would shut out the other's.
func TestEnvironmentsShareNoData(t *testing.T) {
	server := redistest.Start(t, 1, redisproc.Options{})[0]
	for _, environment := range []string{"production", "staging"} {
		r := start(t, "DATA=redis://"+server.Addr(), "ENVIRONMENT="+environment, "REDLOCK_NODES="+server.Addr(),
			"REDLOCK_PREFIX=worker:"+environment+":", "REDLOCK_UNSAFE_TEST_MODE=true", "REDLOCK_NODE_TIMEOUT=2s")
		r.await(t, "leading, term")
		require.NotZero(t, r.logged("migrated the data to version 2"), environment)
		require.Equal(t, "200 OK\nsent 1 times\n", r.ask("POST", "/invoices/42/send"), environment)
		r.stop(t)
	}
}

func TestStagingDoesNotTakeProductionsLocks(t *testing.T) {
	t.Setenv("REDLOCK_NODES", redistest.Start(t, 1, redisproc.Options{})[0].Addr())
	t.Setenv("REDLOCK_PREFIX", "")
	_, err := newLocker(nil, prometheus.NewRegistry(), "staging")
	require.ErrorContains(t, err, "set REDLOCK_PREFIX=worker:staging:")
}

func TestTheLeaderResignsAfterARequestThatHangs(t *testing.T) {
	server := redistest.Start(t, 1, redisproc.Options{})[0]
	rdb := redistest.Admin(t, server)
	locker, err := redlock.New(redlock.Universal(rdb), redlock.WithUnsafeTestMode(), redlock.WithKeyPrefix("lock:"), redlock.WithNodeTimeout(2*time.Second))
	require.NoError(t, err)
	defer locker.Close()
	log.SetOutput(io.Discard)
	defer log.SetOutput(os.Stderr)
	listener, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	signalled, signal := context.WithCancel(t.Context())
	defer signal()
	ended := make(chan error, 1)
	go func() {
		ended <- (&worker{locker: locker, data: rdb, environment: production, drain: time.Millisecond}).serve(signalled, listener)
	}()

	client, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", listener.Addr().String())
	require.NoError(t, err)
	defer client.Close()
	_, err = io.WriteString(client, "POST /invoices/42/send HTTP/1.1\r\nHost: worker\r\nContent-Length: 1\r\n\r\n") // and no body
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		return rdb.Exists(t.Context(), "lock:reports", "{worker}:sent").Val() == 2
	}, patience, time.Millisecond)

	signal()
	err = <-ended
	require.ErrorIs(t, err, context.DeadlineExceeded, "of the request")
	require.NotErrorAs(t, err, new(*redlock.ShutdownError))
	require.Zero(t, rdb.Exists(t.Context(), "lock:reports").Val())
}

func TestMetricsAndTracesTogether(t *testing.T) {
	spans := tracetest.NewSpanRecorder()
	otel.SetTracerProvider(sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)))
	rdb := redis.NewUniversalClient(&redis.UniversalOptions{Addrs: []string{redistest.Start(t, 1, redisproc.Options{})[0].Addr()}})
	defer rdb.Close()
	registry := prometheus.NewPedanticRegistry()
	t.Setenv("REDLOCK_NODES", "")
	locker, err := newLocker(rdb, registry, "test")
	require.NoError(t, err)
	require.NoError(t, locker.Do(t.Context(), "invoice:42", func(context.Context) error { return nil }))
	require.NoError(t, locker.Shutdown(t.Context()))

	require.Len(t, spans.Ended(), 1)
	families, err := registry.Gather()
	require.NoError(t, err)
	require.Contains(t, fmt.Sprint(families), "redlock_acquire_duration_seconds")
}

// BenchmarkRollingRestart reports the time from the leader's SIGTERM to the successor's first line as the leader.
func BenchmarkRollingRestart(b *testing.B) {
	for _, roundTrip := range []time.Duration{0, 2 * time.Millisecond, 40 * time.Millisecond} {
		b.Run(roundTrip.String(), func(b *testing.B) {
			d := deploy(b, roundTrip, 10*time.Second)
			leader := start(b, d.env...)
			leader.await(b, "leading, term")
			var gaps []time.Duration
			for b.Loop() {
				next := d.startSuccessor(b)
				signalled := time.Now()
				leader.stop(b)
				gaps, leader = append(gaps, next.await(b, "leading, term").at.Sub(signalled)), next
			}
			slices.Sort(gaps)
			b.ReportMetric(gaps[len(gaps)/2].Seconds()*1000, "p50-ms")
			b.ReportMetric(gaps[len(gaps)-1].Seconds()*1000, "max-ms")
		})
	}
}
