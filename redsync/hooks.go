package redsync

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/redsync/internal/source"
)

// This file finds clients whose hooks change keys. redsync's commands pass those hooks and the lock's do not, so old and
// new programs would hold different keys.

// checkKeys returns a *redlock.ConfigError if a client changes the key name, and other errors if that is not known. Clients
// that have passed are not checked again.
func (r *Redsync) checkKeys(ctx context.Context, k *link, name string) error {
	if r.given != nil || r.checked.Load() {
		return nil
	}

	// Redsyncs with the same clients share a link, but may wrap them differently. So the link's result counts only for
	// bare clients.
	bare := !slices.ContainsFunc(r.pools, isWrapped)
	if !bare || !k.checked.Load() {
		if err := askForKeys(ctx, r.pools, name); err != nil {
			return err
		}
	}

	r.checked.Store(true)
	if bare {
		k.checked.Store(true)
	}
	return nil
}

// isWrapped reports whether a pool's client is inside a struct of the program, whose methods may change keys, too.
func isWrapped(pool *source.Pool) bool {
	if pool.Client == nil {
		return false
	}

	switch pool.Client().(type) {
	case nil, *goredis.Client, *goredis.ClusterClient, *goredis.Ring:
		return false
	}
	return true
}

// askForKeys asks the servers, through the program's own clients, under which key they get name. A quorum has to answer.
func askForKeys(ctx context.Context, pools []*source.Pool, name string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	results := make(chan error, len(pools)) // buffered, since the caller may return before all have answered
	for i, pool := range pools {
		go func() { results <- askForKey(ctx, i, pool, name) }()
	}

	var silent []error
	var enough <-chan time.Time // a minority that hangs holds nobody up
	for passed := 0; passed+len(silent) < len(pools); {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-enough:
			return nil
		case err := <-results:
			if errors.Is(err, redlock.ErrConfig) {
				return err
			}
			if err != nil {
				silent = append(silent, err)
				continue
			}

			passed++
			if passed == len(pools)/2+1 {
				enough = time.After(leastTimeout)
			}
		}
	}

	if enough != nil {
		return nil
	}
	return errors.Join(silent...)
}

// askForKey asks through pool i. A script's key passes the same hooks as that of redsync's Unlock.
func askForKey(ctx context.Context, i int, pool *source.Pool, name string) error {
	if pool.Client == nil || pool.Client() == nil {
		return nil
	}

	key, err := pool.Client().Eval(ctx, "return KEYS[1]", []string{name}).Text()
	switch {
	case errors.Is(err, goredis.ErrClosed): // the client only gave its options, and locks nothing in an old program either
		return nil
	case err != nil:
		return &RedisError{Node: i, Err: err}
	case key == name:
		return nil
	}
	return &redlock.ConfigError{
		What: fmt.Sprintf("pool %d", i),
		Rule: fmt.Sprintf("has a client that turns the key %q into %q, and the lock's commands do not pass its hooks; "+
			"put that into the mutex's name and give a client without the hook, or use redsync.Over with redlock.WithKeyPrefix", name, key),
	}
}
