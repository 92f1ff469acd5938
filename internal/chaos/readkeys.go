package chaos

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/chaos/runclock"
	"github.com/redlock-go/redlock/internal/chaos/testbed"
)

// This file reads the clients' keys within a lease. On a busy machine each round trip is slow, so it keeps its connections,
// and asks all members at once.

// maxKeys is how many keys of a database are read. If it has more, only those with the lock's name are read.
const maxKeys = 200

// keyReader reads the clients' keys on a testbed.
type keyReader struct {
	testbed   *testbed.Testbed
	clock     runclock.Clock
	requested func(member int) []string // the arguments of the clients' requests

	// Only the goroutine that scans sets these.
	hasScanned bool
	scanned    lockKeys // what the last scan has found
}

// newKeyReader returns a reader that has not scanned yet.
func newKeyReader(tb *testbed.Testbed, now runclock.Clock, requested func(member int) []string) *keyReader {
	return &keyReader{testbed: tb, clock: now, requested: requested}
}

// readAll calls read for all members at once. It returns no keys if one fails, since the others prove nothing.
func (r *keyReader) readAll(read func(member int) (lockKeys, error)) lockKeys {
	keys := make([]lockKeys, len(r.testbed.Members))
	errs := make([]error, len(r.testbed.Members))
	r.testbed.EachMember(func(i int, _ *testbed.Member) { keys[i], errs[i] = read(i) })
	if errors.Join(errs...) != nil {
		return nil
	}
	return slices.Concat(keys...)
}

// scanKeys reads the clients' keys on all members.
func (r *keyReader) scanKeys(ctx context.Context, lock string) lockKeys {
	// A scan of a user's server may take longer than a lease. So known names are tried first, and a run scans once at
	// most.
	if r.testbed.HasUserNodes {
		known := r.readAll(func(member int) (lockKeys, error) { return r.readKnownKeys(ctx, member, lock) })
		if len(known) > 0 || r.hasScanned {
			return known
		}
	}

	keys := r.readAll(func(member int) (lockKeys, error) {
		wanted, err := r.listKeys(ctx, member, lock)
		if err != nil {
			return nil, err
		}
		return r.readKeys(ctx, member, wanted)
	})
	r.scanned = keys
	r.hasScanned = true
	return keys
}

// readKnownKeys reads the keys of a user's server that a scan has found, or else those that the clients' requests name.
func (r *keyReader) readKnownKeys(ctx context.Context, member int, lock string) (lockKeys, error) {
	if scanned := r.scanned; len(scanned) > 0 {
		// The next holder may win other servers, but a key of a Cluster has only one.
		isSharded := r.testbed.Members[member].IsShard()
		return r.readKeys(ctx, member, scanned.where(func(k lockKey) bool { return !isSharded || k.member == member }))
	}

	names := r.requested(member)
	names = slices.DeleteFunc(names, func(name string) bool {
		return !strings.Contains(name, r.testbed.Prefix) || testbed.IsInternalKey(name)
	})
	if len(names) > maxKeys {
		names = testbed.NamesOfLock(lock, names)
	}

	master, err := r.testbed.Members[member].Master(ctx)
	if err != nil {
		return nil, err
	}
	wanted := make(lockKeys, len(names))
	for i, name := range names {
		wanted[i] = lockKey{db: master.DB, name: name}
	}
	return r.readKeys(ctx, member, wanted)
}

// readAgain returns what the members have now in the places of the keys.
func (r *keyReader) readAgain(ctx context.Context, keys lockKeys) lockKeys {
	return r.readAll(func(member int) (lockKeys, error) {
		return r.readKeys(ctx, member, keys.where(func(k lockKey) bool { return k.member == member }))
	})
}

// areUnchanged reports whether all the keys still have their values.
func (r *keyReader) areUnchanged(ctx context.Context, keys lockKeys) bool {
	return len(keys.where(r.readAgain(ctx, keys).has)) == len(keys)
}

// listKeys returns the names of the clients' keys on a member: all on a self-hosted one, and on a user's those with the prefix.
func (r *keyReader) listKeys(ctx context.Context, member int, lock string) (keys lockKeys, err error) {
	pattern := "*"
	if r.testbed.HasUserNodes {
		pattern = "*" + r.testbed.Prefix + "*"
	}

	dbs, err := r.testbed.ListDatabases(ctx, member)
	for _, db := range dbs {
		err = errors.Join(err, r.testbed.WithDatabase(ctx, member, db, func(c *redis.Client) error {
			names, err := testbed.Scan(ctx, c, pattern)
			names = slices.DeleteFunc(names, testbed.IsInternalKey)
			if len(names) > maxKeys {
				names = testbed.NamesOfLock(lock, names)
			}
			if len(names) > maxKeys {
				return errors.New("too many keys")
			}

			for _, name := range names {
				keys = append(keys, lockKey{db: db, name: name})
			}
			return err
		}))
	}
	return keys, err
}

// readKeys returns the keys of a member that have the database and the name of one of the wanted.
func (r *keyReader) readKeys(ctx context.Context, member int, wanted lockKeys) (keys lockKeys, err error) {
	names := make(map[int][]string) // by database
	for _, k := range wanted {
		if !slices.Contains(names[k.db], k.name) {
			names[k.db] = append(names[k.db], k.name)
		}
	}

	for db := range names {
		found, readErr := r.readDatabase(ctx, member, db, names[db])
		keys = append(keys, found...)
		err = errors.Join(err, readErr)
	}
	return keys, err
}

func (r *keyReader) readDatabase(ctx context.Context, member, db int, names []string) (keys lockKeys, err error) {
	// The time is taken before the request, so that a key never seems to expire later than it does.
	asked := r.clock.Now()
	ttls := make([]*redis.DurationCmd, len(names))
	values := make([]*redis.StringCmd, len(names))
	if err := r.testbed.WithDatabase(ctx, member, db, func(c *redis.Client) error {
		pipe := c.Pipeline()
		for i, name := range names {
			ttls[i] = pipe.PTTL(ctx, name)
			values[i] = pipe.Dump(ctx, name)
		}
		_, err := pipe.Exec(ctx)
		return err
	}); err != nil && !errors.Is(err, redis.Nil) {
		return nil, err
	}

	// DUMP returns nil for a key that does not exist, and PTTL a negative number for one without a TTL.
	for i, name := range names {
		if errors.Is(values[i].Err(), redis.Nil) {
			continue
		}
		k := lockKey{member: member, db: db, name: name, value: values[i].Val()}
		if left := ttls[i].Val(); left >= 0 {
			k.expires = asked + left
		}
		keys = append(keys, k)
		err = errors.Join(err, values[i].Err(), ttls[i].Err())
	}
	return keys, err
}
