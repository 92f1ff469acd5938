// Command client carries out one line of its input at a time on the servers that its arguments name, and answers
// with one line. released_test.go builds it against the released library and against this one, so it uses only
// the API that both have.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/redlock-go/redlock"
)

var options = map[string]redlock.LockOption{
	"period":      redlock.WithOncePer(time.Hour),
	"rerun":       redlock.WithRerun(),
	"pause":       redlock.WithCrashPause(time.Hour),
	"short-pause": redlock.WithCrashPause(time.Second),
	"short-ttl":   redlock.WithTTL(2 * time.Second),
	"fencing":     redlock.WithFencing(),
	"wait":        redlock.WithWait(30 * time.Second),
}

func main() {
	nodes, err := redlock.ParseNodes(os.Args[1:]...)
	if err != nil {
		log.Fatal(err)
	}
	l, err := redlock.New(nodes, redlock.WithNodeTimeout(2*time.Second), redlock.WithLogger(slog.New(slog.DiscardHandler)))
	if err != nil {
		log.Fatal(err)
	}
	c := client{l, map[string]*redlock.Lease{}}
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
	locker *redlock.Locker
	leases map[string]*redlock.Lease
}

// do carries out "verb name arguments". The arguments are keys of options; those of redeem begin with the ticket.
func (c client) do(ctx context.Context, verb, name string, args []string) (result string, err error) {
	var opts []redlock.LockOption
	for _, arg := range args {
		if option, ok := options[arg]; ok {
			opts = append(opts, option)
		}
	}
	lease := c.leases[name]
	switch verb {
	case "init":
		return "", c.locker.Init(ctx)
	case "acquire":
		lease, err = c.locker.Acquire(ctx, name, append([]redlock.LockOption{redlock.WithWait(0)}, opts...)...)
	case "redeem":
		lease, err = c.locker.Redeem(ctx, args[0], opts...)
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
	default:
		return "", errors.New("no such verb")
	}
	if err == nil {
		c.leases[name] = lease
	}
	return "", err
}
