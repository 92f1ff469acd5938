package chaos

import (
	"bytes"
	"slices"
	"strings"
	"time"
)

// This file picks the keys of a lock among those that were read, whatever the program calls them and stores in them.

// lockKey is a key on one member, as it was read.
type lockKey struct {
	member, db int
	name       string
	value      string        // as DUMP returns it, which works for any type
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

func (k lockKey) isSameKey(o lockKey) bool {
	return k.member == o.member && k.db == o.db && k.name == o.name
}

// ofLock returns the keys that are most likely those of a lease that ends by a time. A counter or a cache entry lives longer.
func (keys lockKeys) ofLock(lock string, end time.Duration) lockKeys {
	return keys.preferring(func(k lockKey) bool { return k.hasTTL() && k.expires <= end }).
		preferring(func(k lockKey) bool { return strings.Contains(k.name, lock) }).
		preferring(lockKey.hasTTL)
}

// withLostTTL returns the keys that have no TTL, although they had one while a copy ran alone and undisturbed.
func (keys lockKeys) withLostTTL(soloKeys lockKeys) lockKeys {
	return keys.where(func(k lockKey) bool {
		return !k.hasTTL() && slices.ContainsFunc(soloKeys, func(o lockKey) bool { return o.name == k.name && o.hasTTL() })
	})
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
		o.expires = k.expires // a renewal does not make it another key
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
	const tlsData = 0x17 // the first byte of an encrypted TLS record
	return len(keys) == 0 || request[0] == tlsData || keys.indexIn(request) >= 0
}
