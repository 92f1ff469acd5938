// Command program uses redsync as programs do. A test runs it twice, with the imports of either library,
// and wants the same output.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	goredislib "github.com/redis/go-redis/v9"
)

func main() {
	ctx := context.Background()
	var pools []redis.Pool
	for _, addr := range os.Args[1:] {
		client := goredislib.NewClient(&goredislib.Options{Addr: addr})
		defer client.Close()
		pools = append(pools, goredis.NewPool(client))
	}
	rs := redsync.New(pools...)

	mutex := rs.NewMutex("job", redsync.WithExpiry(5*time.Second), redsync.WithTries(3), redsync.WithRetryDelay(20*time.Millisecond))
	fmt.Println("before:", mutex.Name(), mutex.Value() == "", mutex.Until().IsZero())
	fmt.Println("lock:", mutex.Lock())
	left := time.Until(mutex.Until())
	fmt.Println("while:", mutex.Value() != "", left > 4*time.Second, left < 5*time.Second)
	valid, err := mutex.Valid()
	fmt.Println("valid:", valid, err)

	other := rs.NewMutex("job", redsync.WithTries(2), redsync.WithRetryDelayFunc(func(int) time.Duration { return time.Millisecond }))
	var taken *redsync.ErrTaken
	fmt.Println("second, which waits:", errors.As(other.LockContext(ctx), &taken))
	fmt.Println("second:", errors.As(other.TryLockContext(ctx), &taken), len(taken.Nodes))
	fmt.Println("extend:", fmt.Sprint(mutex.ExtendContext(ctx)))
	fmt.Println("unlock:", fmt.Sprint(mutex.UnlockContext(ctx)))
	ok, err := mutex.Unlock()
	fmt.Println("again:", ok, errors.Is(err, redsync.ErrLockAlreadyExpired))

	short := rs.NewMutex("short", redsync.WithExpiry(2*time.Second), redsync.WithDriftFactor(0.02), redsync.WithTimeoutFactor(0.5),
		redsync.WithFailFast(true), redsync.WithShufflePools(true))
	fmt.Println("short:", short.TryLock())
	next := rs.NewMutex("short", redsync.WithTries(100))
	fmt.Println("next, when it has expired:", next.Lock())
	ok, err = short.Extend()
	fmt.Println("extend what expired:", ok, err != nil)

	moved := rs.NewMutex("short", redsync.WithValue(next.Value()))
	fmt.Println("unlock elsewhere:", fmt.Sprint(moved.Unlock()))
	fmt.Println("free:", rs.NewMutex("short").TryLock())

	revived := rs.NewMutex("revived", redsync.WithExpiry(2*time.Second), redsync.WithSetNXOnExtend())
	fmt.Println("lock:", revived.Lock())
	time.Sleep(2200 * time.Millisecond)
	fmt.Println("extend and lock again:", fmt.Sprint(revived.Extend()))

	ended, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
	defer cancel()
	fmt.Println("a context that ends:", errors.Is(rs.NewMutex("short").LockContext(ended), redsync.ErrFailed))
}
