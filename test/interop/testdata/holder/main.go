// Command holder tries a lock with package redsync, says whether it got it, and holds it until its input ends. A test
// builds it with the library of the previous release.
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	goredislib "github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/redsync"
	"github.com/redlock-go/redlock/redsync/redis/goredis/v9"
)

func main() {
	rs := redsync.New(goredis.NewPool(goredislib.NewUniversalClient(&goredislib.UniversalOptions{Addrs: os.Args[1:]})))
	mutex := rs.NewMutex("job", redsync.WithExpiry(time.Hour), redsync.WithTries(5))
	var taken *redsync.ErrTaken
	switch err := mutex.Lock(); {
	case err == nil:
		fmt.Println("locked")
		_, _ = io.Copy(io.Discard, os.Stdin)
		_, _ = mutex.Unlock()
	case errors.As(err, &taken):
		fmt.Println("taken")
	default:
		fmt.Println(err)
	}
}
