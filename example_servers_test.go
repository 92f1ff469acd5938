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

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/redlocktest"
)

// Once for new servers, and by hand: it says that nobody holds a lock there. The command is redlock init.
func ExampleLocker_Init() {
	nodes := redlocktest.NewNodes(3)
	locker, err := redlock.New(nodes.Nodes())
	if err != nil {
		log.Fatal(err)
	}
	defer locker.Close()
	ctx := context.Background()

	if err := locker.Init(ctx); err != nil {
		log.Fatal(err)
	}
	_, err = locker.TryAcquire(ctx, "invoice:42")
	fmt.Println(err) // without Init: too few votes, for about 12 s
	// Output:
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

// A readiness probe says what is wrong.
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
	fmt.Println(locker.Break(context.Background(), "invoice:42", s.Token)) // this holder, no other
	<-lease.Context().Done()
	var lost *redlock.LostError
	fmt.Println(errors.As(lease.Err(), &lost), lost.Reason)
	// Output:
	// <nil>
	// true broken
}

func ExampleShard() {
	quiet := redlock.WithLogger(slog.New(slog.DiscardHandler))
	var groups []*redlock.Locker // of independent nodes: more of them carry more names
	for _, name := range []string{"east", "west"} {
		group, err := redlock.New(redlocktest.NewNamedNodes(name, 3).Nodes(), quiet)
		if err != nil {
			log.Fatal(err)
		}
		groups = append(groups, group)
	}
	locks := redlock.Shard(groups...)
	defer locks.Close()
	if err := locks.Init(context.Background()); err != nil {
		log.Fatal(err)
	}

	fmt.Println(locks.Do(context.Background(), "invoice:42", func(context.Context) error {
		fmt.Println("the name lives in one group")
		return nil
	}))
	// Output:
	// the name lives in one group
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

	_, err = longer.TryAcquire(context.Background(), "invoice:42") // the nodes are sealed for 10 s
	fmt.Println(errors.Is(err, redlock.ErrConfig))
	fmt.Println(longer.Reseal(context.Background()))
	_, err = longer.TryAcquire(context.Background(), "invoice:42")
	fmt.Println(errors.Is(err, redlock.ErrQuarantined), "until the leases of before have ended")
	_, err = locker.TryAcquire(context.Background(), "invoice:42")
	fmt.Println(errors.Is(err, redlock.ErrConfig), "for those that still have the old setting")
	// Output:
	// true
	// <nil>
	// true until the leases of before have ended
	// true for those that still have the old setting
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
	fmt.Println(errors.Is(err, redlock.ErrQuarantined), "until the leases of the old list have ended")
	// Output:
	// <nil>
	// true for clients of the old list
	// true until the leases of the old list have ended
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
	fmt.Println(errors.Is(err, redlock.ErrConfig), "for whoever still lists the node")
	// Output:
	// <nil>
	// true for whoever still lists the node
}
