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
	fmt.Println("a context that ends:", rs.NewMutex("short").LockContext(ended) == redsync.ErrFailed)

	byValue(rs, goredislib.NewClient(&goredislib.Options{Addr: os.Args[1]}))
}

// byValue passes a long lock on by a value of its own.
func byValue(rs *redsync.Redsync, client *goredislib.Client) {
	defer client.Close()
	ctx := context.Background()
	shown := func() string {
		time.Sleep(200 * time.Millisecond) // a call may return before this server has answered
		return fmt.Sprint(client.Get(ctx, "state").Val(), client.PTTL(ctx, "state").Val().Round(time.Hour))
	}
	first := rs.NewMutex("state", redsync.WithExpiry(time.Hour), redsync.WithGenValueFunc(func() (string, error) { return "request 7", nil }))
	fmt.Println("own value:", first.Lock(), first.Value(), shown())
	second := rs.NewMutex("state", redsync.WithExpiry(12*time.Hour), redsync.WithValue("request 7"))
	fmt.Println("extend by value:", fmt.Sprint(second.Extend()), time.Until(second.Until()).Round(time.Minute), shown())
	fmt.Println("unlock by value:", fmt.Sprint(second.Unlock()), shown())
	valid, _ := first.Valid()
	fmt.Println("valid after that:", valid)
	fmt.Println("extend after that:", isTaken(first.Extend()), shown())
	fmt.Println("next:", rs.NewMutex("state").Lock())
	fmt.Println("unlock of another's:", isTaken(first.Unlock()))
}

func isTaken(ok bool, err error) bool {
	_, taken := err.(*redsync.ErrTaken)
	return !ok && taken
}
