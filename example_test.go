package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/redlocktest"
)

// example returns a Locker on three initialised in-memory nodes. For real servers, use redlock.ParseNodes and
// redlock.New.
func example(opts ...redlock.Option) (*redlock.Locker, *redlocktest.Nodes) {
	nodes := redlocktest.NewNodes(3)
	quiet := redlock.WithLogger(slog.New(slog.DiscardHandler))
	locker, err := redlock.New(nodes.Nodes(), append([]redlock.Option{quiet}, opts...)...)
	if err != nil {
		log.Fatal(err)
	}
	if err := locker.InitForce(context.Background()); err != nil { // only for nodes that a test has made
		log.Fatal(err)
	}
	return locker, nodes
}

func Example() {
	locker, nodes := example()
	defer locker.Close()

	nodes.At(2).Kill() // two of three are still a quorum
	err := locker.Do(context.Background(), "invoice:42", func(context.Context) error {
		fmt.Println("sending the invoice, and nobody else is")
		return nil
	})
	fmt.Println(err)
	// Output:
	// sending the invoice, and nobody else is
	// <nil>
}

func ExampleNew() {
	nodes, err := redlock.ParseNodes("redis1:6379", "redis2:6379", "redis3:6379")
	if err != nil {
		log.Fatal(err)
	}
	locker, err := redlock.New(nodes) // once per process, like a database handle
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()
	fmt.Println(nodes)
	// Output:
	// [redis1:6379 redis2:6379 redis3:6379]
}

// New rejects an invalid argument before it sends anything, and the error says how to fix it.
func ExampleNew_badArgument() {
	nodes, err := redlock.ParseNodes("redis1:6379", "redis2:6379", "redis3:6379")
	if err != nil {
		log.Fatal(err)
	}
	_, err = redlock.New(nodes, redlock.WithTTL(time.Millisecond))
	fmt.Println(errors.Is(err, redlock.ErrConfig))
	fmt.Println(err)
	// Output:
	// true
	// redlock: TTL 1ms: must be at least 10ms
}

// One Redis is enough. The Locker copies the client's options, and connects on its first call.
func ExampleClient() {
	rdb := redis.NewClient(&redis.Options{Addr: "localhost:6379"}) // the client that you already have
	defer rdb.Close()

	node := redlock.Client(rdb)
	locker, err := redlock.New([]redlock.Node{node})
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close() // does not close rdb
	fmt.Println(node)
	// Output:
	// localhost:6379
}

func ExampleParseNodes() {
	nodes, err := redlock.ParseNodes("redis1:6379", "rediss://user:secret@redis2:6380", "unix:///run/redis.sock")
	fmt.Println(nodes, err)
	// Output:
	// [redis1:6379 redis2:6380 unix:/run/redis.sock] <nil>
}

func ExampleLocker_Do() {
	locker, _ := example()
	defer locker.Close()
	ctx := context.Background()
	send := func(context.Context) error {
		fmt.Println("sending the invoice")
		return nil
	}

	err := locker.Do(ctx, "invoice:42", func(ctx context.Context) error { // waits for the lock
		return send(ctx) // ctx is cancelled if the lock is lost
	})
	fmt.Println(err)
	// Output:
	// sending the invoice
	// <nil>
}

func ExampleLocker_Acquire() {
	locker, _ := example()
	defer locker.Close()
	ctx := context.Background()
	edit := func(ctx context.Context) { fmt.Println("editing:", ctx.Err()) }

	lease, err := locker.Acquire(ctx, "document:42") // waits for the lock
	if err != nil {
		log.Fatal(err)
	}
	edit(lease.Context()) // cancelled if the lock is lost, unlike ctx
	if err := lease.Release(ctx); errors.Is(err, redlock.ErrLost) {
		fmt.Println("somebody else may have edited it, too")
	}
	// Output:
	// editing: <nil>
}

func ExampleLocker_TryAcquire() {
	locker, _ := example()
	defer locker.Close()
	ctx := context.Background()

	for range 2 {
		lease, err := locker.TryAcquire(ctx, "cache") // does not wait for a holder
		switch {
		case err == nil:
			defer lease.Release(ctx)
			fmt.Println("building the cache")
		case errors.Is(err, redlock.ErrHeld):
			fmt.Println("somebody else builds it")
		default: // such as redlock.ErrNoQuorum
			log.Fatal(err)
		}
	}
	// Output:
	// building the cache
	// somebody else builds it
}

// A holder learns that its lock was lost. Here the cause is that somebody deletes its keys.
func ExampleLostError() {
	locker, nodes := example()
	defer locker.Close()

	err := locker.Do(context.Background(), "invoice:42", func(ctx context.Context) error {
		for i := range nodes.Len() {
			nodes.At(i).Delete("lock:invoice:42")
		}
		<-ctx.Done() // stop working
		return context.Cause(ctx)
	}, redlock.WithTTL(3*time.Second)) // renewed each second

	var lost *redlock.LostError
	ok := errors.As(err, &lost)
	fmt.Println(ok, lost.Reason)
	// Output:
	// true taken
}

func ExampleFromContext() {
	locker, _ := example()
	defer locker.Close()

	_ = locker.Do(context.Background(), "invoice:42", func(ctx context.Context) error {
		lease, ok := redlock.FromContext(ctx) // deep in a call chain
		fmt.Println(ok, lease.Names())
		return nil
	})
	// Output:
	// true [invoice:42]
}

func ExampleLease_Context() {
	locker, _ := example()
	defer locker.Close()
	lease, err := locker.Acquire(context.Background(), "invoice:42", redlock.WithTTL(50*time.Millisecond), redlock.WithoutRenewal())
	if err != nil {
		log.Fatal(err)
	}

	<-lease.Context().Done()
	fmt.Println(errors.Is(context.Cause(lease.Context()), redlock.ErrLost))
	// Output:
	// true
}

func ExampleLease_Extend() {
	locker, _ := example()
	defer locker.Close()
	ctx := context.Background()
	lease, err := locker.Acquire(ctx, "invoice:42", redlock.WithTTL(5*time.Second), redlock.WithoutRenewal())
	if err != nil {
		log.Fatal(err)
	}
	defer lease.Release(ctx)

	err = lease.Extend(ctx, 10*time.Second)
	fmt.Println(err, time.Until(lease.Until()) > 5*time.Second)
	// Output:
	// <nil> true
}

func ExampleWithWait() {
	locker, _ := example()
	defer locker.Close()
	ctx := context.Background()
	lease, err := locker.Acquire(ctx, "invoice:42")
	if err != nil {
		log.Fatal(err)
	}
	defer lease.Release(ctx)

	_, err = locker.Acquire(ctx, "invoice:42", redlock.WithWait(50*time.Millisecond)) // limits the wait, not the lease
	fmt.Println(errors.Is(err, redlock.ErrHeld))
	// Output:
	// true
}

func ExampleWithHooks() {
	locker, _ := example(redlock.WithHooks(redlock.Hooks{
		AcquireDone: func(_ context.Context, e redlock.AcquireEvent) { fmt.Println("acquired", e.Name, e.Err) },
		Released:    func(_ context.Context, e redlock.ReleaseEvent) { fmt.Println("released", e.Names, e.Err) },
	}))
	defer locker.Close()
	_ = locker.Do(context.Background(), "invoice:42", func(context.Context) error { return nil })
	// Output:
	// acquired invoice:42 <nil>
	// released [invoice:42] <nil>
}

// Every host starts the nightly job, and one runs it.
func ExampleWithTick() {
	locker, _ := example()
	defer locker.Close()
	ctx := context.Background()
	report := func(context.Context) error {
		fmt.Println("writing the report")
		return nil
	}

	nightly := func() error {
		today := time.Now().UTC().Truncate(24 * time.Hour)
		err := locker.Do(ctx, "nightly-report", report, redlock.WithTick(today))
		if errors.Is(err, redlock.ErrDone) && !errors.Is(err, redlock.ErrRunFailed) {
			return nil // another host has run it
		}
		return err
	}
	fmt.Println(nightly(), nightly(), nightly()) // on three hosts, one after the other
	// Output:
	// writing the report
	// <nil> <nil> <nil>
}

func ExampleLocker_LastRun() {
	locker, _ := example()
	defer locker.Close()
	ctx := context.Background()
	report := func(context.Context) error { return nil }
	if err := locker.Do(ctx, "nightly-report", report, redlock.WithOncePer(12*time.Hour), redlock.WithLabel("host1")); err != nil {
		panic(err)
	}

	run, err := locker.LastRun(ctx, "nightly-report")
	if err != nil {
		panic(err)
	}
	if run != nil {
		fmt.Println("done by", run.Label)
	}
	// Output:
	// done by host1
}

// A shop sells its last items. The lock protects the stock, and the slow payment happens outside the lock.
func Example_sale() {
	locker, _ := example()
	defer locker.Close()
	stock := map[string]int{"poster": 1} // the shop's database
	errSoldOut := errors.New("sold out")
	pay := func(context.Context) error { return nil }

	buy := func(ctx context.Context, product string) error {
		err := locker.Do(ctx, "product:"+product, func(context.Context) error {
			if stock[product] == 0 {
				return errSoldOut
			}
			stock[product]-- // reserved
			return nil
		})
		if err != nil {
			return err
		}
		return pay(ctx) // without the lock; if it fails, put the item back
	}
	fmt.Println(buy(context.Background(), "poster"))
	fmt.Println(buy(context.Background(), "poster"))
	// Output:
	// <nil>
	// sold out
}

// Two orders of one customer are charged one after the other. Different customers do not wait for each other.
func ExampleGuard() {
	locker, _ := example()
	defer locker.Close()
	type order struct {
		customer string
		cents    int
	}

	customer := func(o order) string { return "customer:" + o.customer }
	charge := redlock.Guard(locker, customer, func(_ context.Context, o order) (string, error) {
		return fmt.Sprintf("charged %s %d", o.customer, o.cents), nil
	})
	fmt.Println(charge(context.Background(), order{"alice", 990}))
	// Output:
	// charged alice 990 <nil>
}

func ExampleLocker_DoAll() {
	locker, _ := example()
	defer locker.Close()
	ctx := context.Background()

	accounts := []string{"account:alice", "account:bob"} // in any order
	err := locker.DoAll(ctx, accounts, func(context.Context) error {
		fmt.Println("moving money from one to the other")
		return nil
	})
	fmt.Println(err)
	// Output:
	// moving money from one to the other
	// <nil>
}

func ExampleLocker_AcquireAll() {
	locker, _ := example()
	defer locker.Close()
	ctx := context.Background()

	lease, err := locker.AcquireAll(ctx, []string{"account:alice", "account:bob"}) // all of them or none
	if err != nil {
		log.Fatal(err)
	}
	defer lease.Release(ctx)
	fmt.Println(lease.Names())
	// Output:
	// [account:alice account:bob]
}

func ExampleLocker_DoShared() {
	locker, _ := example()
	defer locker.Close()
	ctx := context.Background()
	read := func(context.Context) error { fmt.Println("reading"); return nil }
	write := func(context.Context) error { fmt.Println("writing"); return nil }

	err := locker.DoShared(ctx, "catalogue", read) // shared with other readers
	if err != nil {
		log.Fatal(err)
	}
	err = locker.Do(ctx, "catalogue", write) // exclusive
	fmt.Println(err)
	// Output:
	// reading
	// writing
	// <nil>
}

func ExampleLocker_AcquireShared() {
	locker, _ := example()
	defer locker.Close()
	ctx := context.Background()

	for range 2 { // any number of readers
		reader, err := locker.AcquireShared(ctx, "catalogue")
		if err != nil {
			log.Fatal(err)
		}
		defer reader.Release(ctx)
	}
	_, err := locker.TryAcquire(ctx, "catalogue") // or one writer
	fmt.Println(errors.Is(err, redlock.ErrHeld))
	// Output:
	// true
}

func ExampleNewSemaphore() {
	locker, _ := example()
	defer locker.Close()
	ctx := context.Background()

	imports := redlock.NewSemaphore(locker, "imports", 3) // once per process
	err := imports.Do(ctx, func(context.Context) error {
		fmt.Println("one of at most three")
		return nil
	})
	fmt.Println(err)
	// Output:
	// one of at most three
	// <nil>
}

// Each holder gets a higher fencing token, so a resource can reject the late write of a paused holder (package fence).
func ExampleWithFencing() {
	locker, _ := example(redlock.WithFencing())
	defer locker.Close()
	ctx := context.Background()

	var last redlock.Fence
	for range 3 {
		err := locker.Do(ctx, "order:7", func(ctx context.Context) error {
			lease, _ := redlock.FromContext(ctx)
			fmt.Println(lease.Fence() > last) // each holder's token is higher
			last = lease.Fence()
			return nil
		})
		if err != nil {
			log.Fatal(err)
		}
	}
	// Output:
	// true
	// true
	// true
}

func ExampleWithReentry() {
	locker, _ := example()
	defer locker.Close()

	audit := func(ctx context.Context) error { // the caller may already hold the lock
		return locker.Do(ctx, "invoice:42", func(context.Context) error {
			fmt.Println("auditing")
			return nil
		}, redlock.WithReentry())
	}
	fmt.Println(locker.Do(context.Background(), "invoice:42", audit))
	fmt.Println(audit(context.Background()))
	// Output:
	// auditing
	// <nil>
	// auditing
	// <nil>
}

// A goroutine that needs the holder's lock waits for it, under a context that does not carry the lease.
func ExampleWithReentry_goroutine() {
	locker, _ := example(redlock.WithReentry())
	defer locker.Close()
	ctx := context.Background()
	send := func(context.Context) error { fmt.Println("sending"); return nil }
	sent := make(chan error, 1)

	err := locker.Do(ctx, "invoice:42", func(context.Context) error {
		go func() { sent <- locker.Do(context.Background(), "invoice:42", send) }() // waits for the holder
		fmt.Println("writing")
		return nil
	})
	fmt.Println(err, <-sent)
	// Output:
	// writing
	// sending
	// <nil> <nil>
}

// The printer cannot check fencing tokens, so after a crash it gets a minute to finish what the old holder sent.
func ExampleWithCrashPause() {
	locker, _ := example()
	defer locker.Close()
	ctx := context.Background()
	label := func(context.Context) error { fmt.Println("printing"); return nil }

	err := locker.Do(ctx, "printer", label, redlock.WithCrashPause(time.Minute)) // the same in every program
	fmt.Println(err)
	// Output:
	// printing
	// <nil>
}

// Callers acquire the lock in FIFO order, across all processes.
func ExampleWithFair() {
	locker, _ := example()
	defer locker.Close()
	ctx := context.Background()
	serve := func(context.Context) error { fmt.Println("next, please"); return nil }

	err := locker.Do(ctx, "counter", serve, redlock.WithFair())
	fmt.Println(err)
	// Output:
	// next, please
	// <nil>
}

func ExampleLocker_Check() {
	locker, nodes := example()
	defer locker.Close()
	nodes.At(1).Demote()

	for _, r := range locker.Check(context.Background()) {
		for _, f := range r.Findings {
			if f.Severity == redlock.Problem {
				fmt.Println(r.Node, r.OK, f.What)
			}
		}
	}
	// Output:
	// mem1 false it is a replica, and a vote on it would be lost at the next sync
}

// After a node loses its data, Seal starts its quarantine at once, instead of leaving that to the next acquire.
func ExampleLocker_Seal() {
	locker, nodes := example()
	defer locker.Close()
	nodes.At(1).Flush()

	reports, err := locker.Seal(context.Background(), 30*time.Second)
	for _, r := range reports {
		fmt.Println(r.Node, r.Sealed, r.Quarantine > 0)
	}
	fmt.Println(err)
	// Output:
	// mem0 false false
	// mem1 true true
	// mem2 false false
	// <nil>
}

// A readiness probe for a service that is useless without locks. All its replicas become unready together.
func ExampleLocker_Health() {
	locker, nodes := example()
	defer locker.Close()
	var service http.ServeMux
	service.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		if err := locker.Health(r.Context()).Err(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable) // says which nodes do not vote, and why
		}
	})
	probe := func() int {
		w := httptest.NewRecorder()
		service.ServeHTTP(w, httptest.NewRequestWithContext(context.Background(), http.MethodGet, "/readyz", nil))
		return w.Code
	}

	fmt.Println(probe())
	nodes.At(0).Kill()
	nodes.At(1).Kill()
	fmt.Println(probe(), locker.Health(context.Background()).Voting())
	// Output:
	// 200
	// 503 1
}

func ExampleLocker_Held() {
	locker, _ := example()
	defer locker.Close()
	lease, err := locker.Acquire(context.Background(), "invoice:42", redlock.WithLabel("worker 7"))
	if err != nil {
		log.Fatal(err)
	}
	defer lease.Release(context.Background())

	held, err := locker.Held(context.Background(), "invoice:*")
	for _, s := range held {
		fmt.Println(s.Name, s.Label, time.Since(s.Since) < time.Minute, len(s.Waiting))
	}
	fmt.Println(err)
	// Output:
	// invoice:42 worker 7 true 0
	// <nil>
}

func ExampleLocker_Inspect() {
	locker, _ := example()
	defer locker.Close()
	lease, err := locker.Acquire(context.Background(), "invoice:42", redlock.WithLabel("worker 7"))
	if err != nil {
		log.Fatal(err)
	}
	defer lease.Release(context.Background())

	s, err := locker.Inspect(context.Background(), "invoice:42")
	fmt.Println(s.Known, s.Held, s.Label, s.Token == lease.Token(), err)
	// Output:
	// true true worker 7 true <nil>
}

func ExampleLocker_Break() {
	locker, _ := example()
	defer locker.Close()
	lease, err := locker.Acquire(context.Background(), "invoice:42", redlock.WithTTL(3*time.Second)) // renewed each second
	if err != nil {
		log.Fatal(err)
	}

	s, _ := locker.Inspect(context.Background(), "invoice:42")
	fmt.Println(locker.Break(context.Background(), "invoice:42", s.Token)) // breaks only this holder's lease
	<-lease.Context().Done()
	var lost *redlock.LostError
	fmt.Println(errors.As(lease.Err(), &lost), lost.Reason)
	// Output:
	// <nil>
	// true broken
}

func ExampleShard() {
	quiet := redlock.WithLogger(slog.New(slog.DiscardHandler))
	var groups []*redlock.Locker // each has its own nodes, so more groups handle more locks
	for _, name := range []string{"east", "west"} {
		group, err := redlock.New(redlocktest.NewNamedNodes(name, 3).Nodes(), quiet)
		if err != nil {
			log.Fatal(err)
		}
		groups = append(groups, group)
	}
	locks := redlock.Shard(groups...)
	defer locks.Close()
	if err := locks.InitForce(context.Background()); err != nil { // only for nodes that a test has made
		log.Fatal(err)
	}

	fmt.Println(locks.Do(context.Background(), "invoice:42", func(context.Context) error {
		fmt.Println("the lock lives in one group")
		return nil
	}))
	// Output:
	// the lock lives in one group
	// <nil>
}

func ExampleLocker_GroupName() {
	group, err := redlock.New(redlocktest.NewNamedNodes("east", 3).Nodes(), redlock.WithGroupName("east"))
	if err != nil {
		log.Fatal(err)
	}
	defer group.Close()
	fmt.Println(group.GroupName())
	// Output:
	// east
}

func ExampleLocker_Reseal() {
	locker, nodes := example()
	defer locker.Close()
	longer, err := redlock.New(nodes.Nodes(), redlock.WithMaxTTL(time.Minute), redlock.WithLogger(slog.New(slog.DiscardHandler)))
	if err != nil {
		log.Fatal(err)
	}
	defer longer.Close()

	_, err = longer.TryAcquire(context.Background(), "invoice:42") // the nodes' seal has a max TTL of 10 s
	fmt.Println(errors.Is(err, redlock.ErrConfig))
	fmt.Println(longer.Reseal(context.Background()))
	_, err = longer.TryAcquire(context.Background(), "invoice:42")
	fmt.Println(errors.Is(err, redlock.ErrQuarantined), "until the earlier leases have expired")
	_, err = locker.TryAcquire(context.Background(), "invoice:42")
	fmt.Println(errors.Is(err, redlock.ErrConfig), "for clients that still have the old setting")
	// Output:
	// true
	// <nil>
	// true until the earlier leases have expired
	// true for clients that still have the old setting
}

func ExampleLocker_Reconfigure() {
	old, nodes := example()
	defer old.Close()
	five := append(nodes.Nodes(), redlocktest.NewNamedNodes("new", 2).Nodes()...)
	locker, err := redlock.New(five, redlock.WithListVersion(1), redlock.WithLogger(slog.New(slog.DiscardHandler)))
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()

	fmt.Println(locker.Reconfigure(context.Background(), nodes.Nodes()))
	_, err = old.TryAcquire(context.Background(), "invoice:42")
	fmt.Println(errors.Is(err, redlock.ErrConfig), "for clients of the old list")
	_, err = locker.TryAcquire(context.Background(), "invoice:42")
	fmt.Println(errors.Is(err, redlock.ErrQuarantined), "until the leases of the old list have expired")
	// Output:
	// <nil>
	// true for clients of the old list
	// true until the leases of the old list have expired
}

func ExampleLocker_Retire() {
	locker, nodes := example()
	defer locker.Close()
	leaves, err := redlock.New(nodes.Nodes()[2:], redlock.WithLogger(slog.New(slog.DiscardHandler)))
	if err != nil {
		log.Fatal(err)
	}
	defer leaves.Close()

	fmt.Println(leaves.Retire(context.Background()))
	_, err = leaves.TryAcquire(context.Background(), "invoice:42")
	fmt.Println(errors.Is(err, redlock.ErrConfig), "for clients that still list the node")
	// Output:
	// <nil>
	// true for clients that still list the node
}

// A request acquires the lock and leaves the work to another process.
func ExampleLocker_Redeem() {
	web, nodes := example()
	defer web.Close()
	ctx := context.Background()

	lease, err := web.Acquire(ctx, "report:7")
	if err != nil {
		log.Fatal(err)
	}
	defer lease.Release(ctx)                        // does nothing once there is a ticket
	ticket, err := lease.Ticket(ctx, 5*time.Minute) // how long the message may wait in its queue
	if err != nil {
		log.Fatal(err)
	}
	_, err = web.TryAcquire(ctx, "report:7")
	fmt.Println("held until the ticket is redeemed:", errors.Is(err, redlock.ErrHeld))

	worker, _ := redlock.New(nodes.Nodes())
	defer worker.Close()
	lease, err = worker.Redeem(ctx, ticket)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("the worker holds", lease.Names())
	_, err = worker.Redeem(ctx, ticket)
	fmt.Println("once:", errors.Is(err, redlock.ErrTicket))
	fmt.Println(lease.Release(ctx))
	// Output:
	// held until the ticket is redeemed: true
	// the worker holds [report:7]
	// once: true
	// <nil>
}

func ExampleLocker_AskFor() {
	locker, _ := example()
	defer locker.Close()
	ctx := context.Background()

	lease, err := locker.Acquire(ctx, "scheduler")
	if err != nil {
		log.Fatal(err)
	}
	if err := locker.AskFor(ctx, "scheduler"); err != nil { // usually called by another process
		log.Fatal(err)
	}
	select {
	case <-lease.Wanted():
		fmt.Println("released when the holder is ready:", lease.Release(ctx))
	case <-lease.Context().Done():
	}
	// Output:
	// released when the holder is ready: <nil>
}

func ExampleLocker_Busy() {
	locker, _ := example()
	defer locker.Close()
	err := locker.Do(context.Background(), "sale", func(ctx context.Context) error {
		busy, err := locker.Busy(ctx, "*") // the locks that are held or have waiters
		for _, s := range busy {
			fmt.Println(s.Name, s.Held, len(s.Waiting))
		}
		return err
	})
	fmt.Println(err)
	// Output:
	// sale true 0
	// <nil>
}
