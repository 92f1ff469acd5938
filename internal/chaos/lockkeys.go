package chaos

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

// This file finds the keys of a lock on the servers, whatever the program calls them and stores in them.

// lockKey is a key on one member, as it was read.
type lockKey struct {
	member  int
	name    string
	value   string        // of DUMP
	expires time.Duration // on the run's clock, at the earliest; 0 if it has no TTL
}

type lockKeys []lockKey

// firstExpiry returns 0 if no key has a TTL.
func (keys lockKeys) firstExpiry() (first time.Duration) {
	for _, k := range keys.expiring() {
		if first == 0 || k.expires < first {
			first = k.expires
		}
	}
	return first
}

func (keys lockKeys) expiring() lockKeys {
	return slices.DeleteFunc(slices.Clone(keys), func(k lockKey) bool { return k.expires == 0 })
}

// ofTheLease leaves out what stays between holds, such as a counter, unless no key has a TTL.
func (keys lockKeys) ofTheLease() lockKeys {
	if expiring := keys.expiring(); len(expiring) > 0 {
		return expiring
	}
	return keys
}

func (keys lockKeys) names() (names []string) {
	for _, k := range keys {
		names = append(names, k.name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// has reports whether one of the keys is k, with the same value.
func (keys lockKeys) has(k lockKey) bool {
	return slices.ContainsFunc(keys, func(o lockKey) bool { return o.member == k.member && o.name == k.name && o.value == k.value })
}

// namesOfLock returns the names that may be those of a lock's keys. A program chooses its keys, so any may be, unless some
// contain the lock's name.
func namesOfLock(lock string, names []string) []string {
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return ownKey.MatchString(voteTag.ReplaceAllString(name, "")) })
	if named := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !strings.Contains(name, lock) }); len(named) > 0 {
		return named
	}
	return names
}

// findKeys returns the keys of the hold at which the fault is aimed, or none if the servers do not show them. The rivals
// must stand still. Two more lines prove that the hold was still on when the keys were read.
func (s *stage) findKeys(ctx context.Context) (lockKeys, error) {
	keys := s.r.scanKeys(ctx, s.first.Lock).ofTheLease()
	s.look()
	lines, end := s.first.Lines, s.now()+s.ttl/3
	isProven := func() bool { return s.first.Lines >= lines+2 }
	if err := s.await(ctx, func() bool { return isProven() || s.now() > end }); err != nil || isProven() {
		return keys, err
	}
	if err := s.checkLongHold(); err != nil {
		return nil, err
	}
	return nil, missed("the fault missed the hold, which logged no more steps; write a line about every 20 ms")
}

// scanKeys reads the keys of a lock on all members. It returns none if a member fails, since the others prove nothing.
func (r *run) scanKeys(ctx context.Context, lock string) (all lockKeys) {
	pattern := "*"
	if r.field.theirs {
		pattern = "*" + r.field.prefix + "*"
	}
	names := make([][]string, len(r.field.members))
	for i, m := range r.field.members {
		if m.withMaster(ctx, func(c *redis.Client) (err error) {
			names[i], err = scan(ctx, c, pattern)
			return err
		}) != nil {
			return nil
		}
	}
	wanted := namesOfLock(lock, slices.Concat(names...))
	for i := range names {
		keys, err := r.readKeys(ctx, i, slices.DeleteFunc(names[i], func(name string) bool { return !slices.Contains(wanted, name) }))
		if err != nil {
			return nil
		}
		all = append(all, keys...)
	}
	return all
}

// readKeys returns those of the named keys that a member has.
func (r *run) readKeys(ctx context.Context, member int, names []string) (keys lockKeys, err error) {
	err = r.field.members[member].withMaster(ctx, func(c *redis.Client) error {
		for _, name := range names {
			asked, pipe := r.clock.now(), c.Pipeline()
			left, value := pipe.PTTL(ctx, name), pipe.Dump(ctx, name)
			if _, err := pipe.Exec(ctx); errors.Is(err, redis.Nil) {
				continue
			} else if err != nil {
				return err
			}
			k := lockKey{member: member, name: name, value: value.Val()}
			if left.Val() >= 0 {
				k.expires = asked + left.Val()
			}
			keys = append(keys, k)
		}
		return nil
	})
	return keys, err
}

// areUnchanged reports whether all the keys still have their values.
func (r *run) areUnchanged(ctx context.Context, keys lockKeys) bool {
	for _, k := range keys {
		if now, err := r.readKeys(ctx, k.member, []string{k.name}); err != nil || !now.has(k) {
			return false
		}
	}
	return true
}
