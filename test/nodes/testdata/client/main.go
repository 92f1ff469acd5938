// Command client carries out one line of its input at a time on the servers that its arguments name, and answers
// with one line. released_test.go builds it against this library and against the previous release, so it uses
// only the API that both have.
package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
)

var options = map[string]redlock.LockOption{
	"period":      redlock.WithOncePer(time.Hour),
	"rerun":       redlock.WithRerun(),
	"pause":       redlock.WithCrashPause(time.Hour),
	"short-pause": redlock.WithCrashPause(time.Second),
	"short-ttl":   redlock.WithTTL(2 * time.Second),
	"long-ttl":    redlock.WithTTL(10 * time.Minute),
	"fair":        redlock.WithFair(),
	"asking":      redlock.WithAsking(),
	"fencing":     redlock.WithFencing(),
	"bucket":      redlock.WithBucket("accounts"),
	"wait":        redlock.WithWait(30 * time.Second),
}

func main() {
	maxTTL := flag.Duration("max-ttl", 0, "the max TTL and the TTL, in place of the defaults")
	flag.Parse()
	opts := []redlock.Option{redlock.WithNodeTimeout(2 * time.Second), redlock.WithLogger(slog.New(slog.DiscardHandler))}
	if *maxTTL != 0 {
		opts = append(opts, redlock.WithMaxTTL(*maxTTL), redlock.WithTTL(*maxTTL))
	}

	nodes, err := redlock.ParseNodes(flag.Args()...)
	if err != nil {
		log.Fatal(err)
	}
	l, err := redlock.New(nodes, opts...)
	if err != nil {
		log.Fatal(err)
	}
	c := &client{locker: l, leases: map[string]*redlock.Lease{}, witness: redis.NewClient(&redis.Options{Addr: flag.Arg(0), ReadTimeout: time.Minute, MaxRetries: -1})}
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		words := strings.Fields(in.Text())
		result, err := c.do(context.Background(), words[0], words[1], words[2:])
		switch {
		case err == nil:
			fmt.Println(strings.TrimSpace("ok " + result))
		case errors.Is(err, redlock.ErrDone):
			fmt.Println("done")
		case errors.Is(err, redlock.ErrTicket):
			fmt.Println("over")
		case errors.Is(err, redlock.ErrHeld):
			fmt.Println("held")
		default:
			fmt.Printf("error %q\n", err)
		}
	}
}

type client struct {
	locker  *redlock.Locker
	leases  map[string]*redlock.Lease
	witness *redis.Client // counts the holders and the turns of all processes
	resting atomic.Bool
	callers chan error // of demand: how each has ended
}

// do carries out "verb name arguments". The arguments are keys of options, or a kind of lock that acquire knows. Those of
// redeem begin with the ticket.
func (c *client) do(ctx context.Context, verb, name string, args []string) (result string, err error) {
	lease := c.leases[name]
	switch verb {
	case "init":
		return "", c.locker.InitForce(ctx)
	case "acquire":
		lease, err = c.acquire(ctx, name, args)
	case "redeem":
		lease, err = c.locker.Redeem(ctx, args[0], optionsOf(args)...)
	case "fence":
		return fmt.Sprint(lease.Fence()), nil
	case "ticket":
		return lease.Ticket(ctx, time.Hour)
	case "mark-done":
		return "", lease.MarkDone(ctx)
	case "unmark":
		return "", lease.Unmark(ctx)
	case "release":
		return "", lease.Release(ctx)
	case "release-when-asked":
		<-lease.Wanted()
		return "", lease.Release(ctx)
	case "turn":
		return "", c.turn(ctx, name, args)
	case "demand":
		c.demand(ctx, name, args)
		return "", nil
	case "rest":
		c.resting.Store(true)
		return "", errors.Join(<-c.callers, <-c.callers)
	case "waiters":
		status, err := c.locker.Inspect(ctx, name)
		return fmt.Sprint(len(status.Waiting)), err
	default:
		return "", errors.New("no such verb")
	}
	if err == nil {
		c.leases[name] = lease
	}
	return "", err
}

func optionsOf(args []string) (opts []redlock.LockOption) {
	for _, arg := range args {
		if option, ok := options[arg]; ok {
			opts = append(opts, option)
		}
	}
	return opts
}

func (c *client) acquire(ctx context.Context, name string, args []string) (*redlock.Lease, error) {
	opts := append([]redlock.LockOption{redlock.WithWait(0)}, optionsOf(args)...)
	switch {
	case slices.Contains(args, "reader"):
		return c.locker.AcquireShared(ctx, name, opts...)
	case slices.Contains(args, "multi-lock"):
		return c.locker.AcquireAll(ctx, []string{name, name + "-too"}, opts...)
	case slices.Contains(args, "semaphore"):
		return redlock.NewSemaphore(c.locker, name, 2).Acquire(ctx, opts...)
	}
	return c.locker.Acquire(ctx, name, opts...)
}

// turn acquires the lock, holds it for a moment, and releases it. It fails if the witness knows of another holder.
func (c *client) turn(ctx context.Context, name string, args []string) error {
	lease, err := c.acquire(ctx, name, args)
	if err != nil {
		return err
	}
	const writer = 1000 // outweighs all readers
	holders, weight := "holders:"+name, int64(writer)
	switch {
	case slices.Contains(args, "reader"):
		weight = 1
	case slices.Contains(args, "semaphore"):
		holders = "holders:" + lease.Names()[0]
	}
	sum, err := c.witness.IncrBy(ctx, holders, weight).Result()
	if sum > writer {
		return fmt.Errorf("a writer and another holder at once: %s is %d", holders, sum)
	}
	time.Sleep(10 * time.Millisecond)
	return errors.Join(err, c.witness.DecrBy(ctx, holders, weight).Err(), c.witness.Incr(ctx, "turns:"+name).Err(), lease.Release(ctx))
}

// demand starts two callers that take turns without a pause, until rest.
func (c *client) demand(ctx context.Context, name string, args []string) {
	c.callers = make(chan error, 2)
	for range cap(c.callers) {
		go func() {
			var err error
			for err == nil && !c.resting.Load() {
				err = c.turn(ctx, name, args)
			}
			if err != nil {
				log.Print(err) // the test may fail before it sends rest
			}
			c.callers <- err
		}()
	}
}
