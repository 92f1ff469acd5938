package lockkeys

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

// Reader reads the clients' keys on a testbed.
type Reader struct {
	testbed   *testbed.Testbed
	clock     runclock.Clock
	requested func(member int) []string // the arguments of the clients' requests

	// Only the goroutine that scans sets these.
	hasScanned bool
	scanned    Keys // what the last scan has found
}

// NewReader returns a reader that has not scanned yet. requested returns the arguments of the clients'
// requests to a member.
func NewReader(tb *testbed.Testbed, now runclock.Clock, requested func(member int) []string) *Reader {
	return &Reader{testbed: tb, clock: now, requested: requested}
}

// readAll calls read for all members at once. It returns no keys if one fails, since the others prove nothing.
func (r *Reader) readAll(read func(member int) (Keys, error)) Keys {
	keys := make([]Keys, len(r.testbed.Members))
	errs := make([]error, len(r.testbed.Members))
	r.testbed.EachMember(func(i int, _ *testbed.Member) { keys[i], errs[i] = read(i) })
	if errors.Join(errs...) != nil {
		return nil
	}
	return slices.Concat(keys...)
}

// Scan reads the clients' keys on all members.
func (r *Reader) Scan(ctx context.Context, lock string) Keys {
	// A scan of a user's server may take longer than a lease. So known names are tried first, and a run scans once at
	// most.
	if r.testbed.HasUserNodes {
		known := r.readAll(func(member int) (Keys, error) { return r.readKnownKeys(ctx, member, lock) })
		if len(known) > 0 || r.hasScanned {
			return known
		}
	}

	keys := r.readAll(func(member int) (Keys, error) {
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
func (r *Reader) readKnownKeys(ctx context.Context, member int, lock string) (Keys, error) {
	if scanned := r.scanned; len(scanned) > 0 {
		// The next holder may win other servers, but a key of a Cluster has only one.
		isSharded := r.testbed.Members[member].IsShard()
		return r.readKeys(ctx, member, scanned.Where(func(k Key) bool { return !isSharded || k.Member == member }))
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
	wanted := make(Keys, len(names))
	for i, name := range names {
		wanted[i] = Key{DB: master.DB, Name: name}
	}
	return r.readKeys(ctx, member, wanted)
}

// ReadAgain returns what the members have now in the places of the keys.
func (r *Reader) ReadAgain(ctx context.Context, keys Keys) Keys {
	return r.readAll(func(member int) (Keys, error) {
		return r.readKeys(ctx, member, keys.Where(func(k Key) bool { return k.Member == member }))
	})
}

// AreUnchanged reports whether all the keys still have their values.
func (r *Reader) AreUnchanged(ctx context.Context, keys Keys) bool {
	return len(keys.Where(r.ReadAgain(ctx, keys).Has)) == len(keys)
}

// listKeys returns the names of the clients' keys on a member: all on a self-hosted one, and on a user's those with the prefix.
func (r *Reader) listKeys(ctx context.Context, member int, lock string) (keys Keys, err error) {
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
				keys = append(keys, Key{DB: db, Name: name})
			}
			return err
		}))
	}
	return keys, err
}

// readKeys returns the keys of a member that have the database and the name of one of the wanted.
func (r *Reader) readKeys(ctx context.Context, member int, wanted Keys) (keys Keys, err error) {
	names := make(map[int][]string) // by database
	for _, k := range wanted {
		if !slices.Contains(names[k.DB], k.Name) {
			names[k.DB] = append(names[k.DB], k.Name)
		}
	}

	for db := range names {
		found, readErr := r.readDatabase(ctx, member, db, names[db])
		keys = append(keys, found...)
		err = errors.Join(err, readErr)
	}
	return keys, err
}

func (r *Reader) readDatabase(ctx context.Context, member, db int, names []string) (keys Keys, err error) {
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
		k := Key{Member: member, DB: db, Name: name, value: values[i].Val()}
		if left := ttls[i].Val(); left >= 0 {
			k.Expires = asked + left
		}
		keys = append(keys, k)
		err = errors.Join(err, values[i].Err(), ttls[i].Err())
	}
	return keys, err
}
