package interop

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
)

// server is one on which nobody holds a lock, and what ends it.
func server() (addr string, stop func()) {
	ctx := context.Background()
	s, err := redisproc.Start(ctx, redisproc.Options{})
	if err != nil {
		panic(err)
	}
	l, err := redlock.New([]redlock.Node{redlock.Master(&redis.Options{Addr: s.Addr()})}, redlock.WithKeyPrefix(""))
	if err == nil {
		err = l.InitForce(ctx)
	}
	if err != nil {
		panic(err)
	}
	_ = l.Close()
	return s.Addr(), func() { _ = s.Close() }
}

func bill(_ context.Context, order string) error {
	fmt.Println("billed", order)
	return nil
}

// The program as it is with redsync.
func Example_before() {
	addr, stop := server()
	defer stop()
	client := redis.NewClient(&redis.Options{Addr: addr})
	defer client.Close()

	err := func(ctx context.Context) error {
		rs := redsync.New(goredis.NewPool(client))
		mutex := rs.NewMutex("order:7", redsync.WithExpiry(10*time.Second))
		if err := mutex.LockContext(ctx); err != nil {
			return err
		}
		defer mutex.UnlockContext(ctx)
		done := make(chan struct{})
		defer close(done)
		go func() {
			for {
				select {
				case <-done:
					return
				case <-time.After(3 * time.Second):
					mutex.ExtendContext(ctx) // if it fails, bill goes on
				}
			}
		}()
		return bill(ctx, "order:7")
	}(context.Background())
	fmt.Println(err)
	// Output:
	// billed order:7
	// <nil>
}

// The same with redlock.
func Example_after() {
	addr, stop := server()
	defer stop()
	client := redis.NewClient(&redis.Options{Addr: addr})
	defer client.Close()

	err := func(ctx context.Context) error {
		locker, err := redlock.New([]redlock.Node{redlock.Client(client)}, redlock.WithKeyPrefix("")) // once per process
		if err != nil {
			return err
		}
		defer locker.Close()
		return locker.Do(ctx, "order:7", func(ctx context.Context) error {
			return bill(ctx, "order:7") // ctx is cancelled if the lock is lost
		})
	}(context.Background())
	fmt.Println(err)
	// Output:
	// billed order:7
	// <nil>
}

// What callers look at when they did not get the lock.
func Example_errors() {
	addr, stop := server()
	defer stop()
	locker, err := redlock.New([]redlock.Node{redlock.Master(&redis.Options{Addr: addr})}, redlock.WithKeyPrefix(""))
	if err != nil {
		panic(err)
	}
	defer locker.Close()
	ctx := context.Background()
	held, err := locker.Acquire(ctx, "order:7")
	if err != nil {
		panic(err)
	}
	defer held.Release(ctx)

	lease, err := locker.Acquire(ctx, "order:7", redlock.WithWait(50*time.Millisecond))
	switch {
	case err == nil:
		defer lease.Release(ctx)
	case errors.Is(err, redlock.ErrHeld): // redsync.ErrTaken
		fmt.Println("somebody else bills it")
	case errors.Is(err, redlock.ErrNoQuorum): // redsync.RedisError
		fmt.Println("Redis is in trouble")
	}
	// Output: somebody else bills it
}
