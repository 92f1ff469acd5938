package chaos

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

// This file finds the keys of a lock on the servers, whatever the program calls them and stores in them.

// maxKeys is how many keys of a database are read. Of more, only those with the lock's name are.
const maxKeys = 200

// lockKey is a key on one member, as it was read.
type lockKey struct {
	member, db int
	name       string
	value      string        // of DUMP
	expires    time.Duration // on the run's clock, at the earliest; 0 if it has no TTL
}

type lockKeys []lockKey

func (keys lockKeys) where(matches func(lockKey) bool) lockKeys {
	return slices.DeleteFunc(slices.Clone(keys), func(k lockKey) bool { return !matches(k) })
}

// preferring is like where, and returns all keys if none matches.
func (keys lockKeys) preferring(matches func(lockKey) bool) lockKeys {
	if some := keys.where(matches); len(some) > 0 {
		return some
	}
	return keys
}

func (k lockKey) hasTTL() bool { return k.expires != 0 }

// ofLock returns the keys that are most likely those of a lease that ends by a time. A counter or a cache entry lives longer.
func (keys lockKeys) ofLock(lock string, end time.Duration) lockKeys {
	return keys.preferring(func(k lockKey) bool { return k.hasTTL() && k.expires <= end }).
		preferring(func(k lockKey) bool { return strings.Contains(k.name, lock) }).
		preferring(lockKey.hasTTL)
}

// firstExpiry returns 0 if no key has a TTL.
func (keys lockKeys) firstExpiry() (first time.Duration) {
	for _, k := range keys.where(lockKey.hasTTL) {
		if first == 0 || k.expires < first {
			first = k.expires
		}
	}
	return first
}

// has reports whether one of the keys is k, with the same value.
func (keys lockKeys) has(k lockKey) bool {
	return slices.ContainsFunc(keys, func(o lockKey) bool {
		o.expires = k.expires
		return o == k
	})
}

// indexIn returns where a request names one of the keys, or -1.
func (keys lockKeys) indexIn(request []byte) int {
	for _, k := range keys {
		if i := bytes.Index(request, []byte(k.name)); i >= 0 {
			return i
		}
	}
	return -1
}

// mayBeNamedBy reports whether a request names one of the keys, or whether that cannot be seen.
func (keys lockKeys) mayBeNamedBy(request []byte) bool {
	const tlsData = 0x17 // the first byte of such a record
	return len(keys) == 0 || request[0] == tlsData || keys.indexIn(request) >= 0
}

// namesOfLock returns the names that may be those of a lock's keys. A program chooses its keys, so any may be, unless some
// contain the lock's name.
func namesOfLock(lock string, names []string) []string {
	names = slices.DeleteFunc(slices.Clone(names), isOwnKey)
	if named := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !strings.Contains(name, lock) }); len(named) > 0 {
		return named
	}
	return names
}

func isOwnKey(name string) bool { return ownKey.MatchString(voteTag.ReplaceAllString(name, "")) }

// scanKeys reads the clients' keys on all members. It returns none if a member fails, since the others prove nothing.
func (r *run) scanKeys(ctx context.Context, lock string) (all lockKeys) {
	for i := range r.field.members {
		wanted, err := r.listKeys(ctx, i, lock)
		keys, readErr := r.readKeys(ctx, i, wanted)
		if err != nil || readErr != nil {
			return nil
		}
		all = append(all, keys...)
	}
	return all
}

// listKeys returns the names of the clients' keys on a member: all on a self-hosted one, and on a user's those with the prefix.
func (r *run) listKeys(ctx context.Context, member int, lock string) (keys lockKeys, err error) {
	pattern := "*"
	if r.field.theirs {
		pattern = "*" + r.field.prefix + "*"
	}
	dbs, err := r.listDatabases(ctx, member)
	for _, db := range dbs {
		err = errors.Join(err, r.withDatabase(ctx, member, db, func(c *redis.Client) error {
			names, err := scan(ctx, c, pattern)
			if names = slices.DeleteFunc(names, isOwnKey); len(names) > maxKeys {
				names = namesOfLock(lock, names)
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

// listDatabases returns the databases of a self-hosted member that have keys, or the one in a user's address.
func (r *run) listDatabases(ctx context.Context, member int) (dbs []int, err error) {
	err = r.field.members[member].withMaster(ctx, func(c *redis.Client) error {
		if r.field.theirs {
			dbs = []int{c.Options().DB}
			return nil
		}
		info, err := c.InfoMap(ctx, "keyspace").Result()
		for field := range info["Keyspace"] {
			if db, err := strconv.Atoi(strings.TrimPrefix(field, "db")); err == nil {
				dbs = append(dbs, db)
			}
		}
		return err
	})
	return dbs, err
}

func (r *run) withDatabase(ctx context.Context, member, db int, use func(*redis.Client) error) error {
	master, err := r.field.members[member].master(ctx)
	if err != nil {
		return err
	}
	opt := *master
	opt.DB = db
	return with(&opt, use)
}

// readKeys returns the keys of a member that have the database and the name of one of the wanted.
func (r *run) readKeys(ctx context.Context, member int, wanted lockKeys) (keys lockKeys, err error) {
	names := make(map[int][]string) // by database
	for _, k := range wanted {
		if !slices.Contains(names[k.db], k.name) {
			names[k.db] = append(names[k.db], k.name)
		}
	}
	for db := range names {
		err = errors.Join(err, r.withDatabase(ctx, member, db, func(c *redis.Client) error {
			for _, name := range names[db] {
				k := lockKey{member: member, db: db, name: name}
				switch err := k.read(ctx, c, r.clock.now()); {
				case err == nil:
					keys = append(keys, k)
				case !errors.Is(err, redis.Nil):
					return err
				}
			}
			return nil
		}))
	}
	return keys, err
}

// read fills in the value and the expiry. It returns [redis.Nil] if the key is absent.
func (k *lockKey) read(ctx context.Context, c *redis.Client, now time.Duration) error {
	pipe := c.Pipeline()
	left, value := pipe.PTTL(ctx, k.name), pipe.Dump(ctx, k.name)
	_, err := pipe.Exec(ctx)
	if k.value = value.Val(); left.Val() >= 0 {
		k.expires = now + left.Val()
	}
	return err
}

// areUnchanged reports whether all the keys still have their values.
func (r *run) areUnchanged(ctx context.Context, keys lockKeys) bool {
	for i := range r.field.members {
		before := keys.where(func(k lockKey) bool { return k.member == i })
		if now, err := r.readKeys(ctx, i, before); err != nil || len(before.where(now.has)) < len(before) {
			return false
		}
	}
	return true
}
