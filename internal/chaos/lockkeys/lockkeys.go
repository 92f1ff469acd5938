package lockkeys

import (
	"bytes"
	"slices"
	"strings"
	"time"
)

// This file picks the keys of a lock among those that were read, whatever the program calls them and stores in them.

// Key is a key on one member, as it was read.
type Key struct {
	Member  int           // the index in the testbed's members
	DB      int           // the number of its database
	Name    string        // with its prefix and hash tag
	value   string        // as DUMP returns it, which works for any type
	Expires time.Duration // on the run's clock, at the earliest; 0 if it has no TTL
}

// Keys are keys of any members.
type Keys []Key

// Where returns the keys that match.
func (keys Keys) Where(matches func(Key) bool) Keys {
	return slices.DeleteFunc(slices.Clone(keys), func(k Key) bool { return !matches(k) })
}

// Preferring is like Where, and returns all keys if none matches.
func (keys Keys) Preferring(matches func(Key) bool) Keys {
	if some := keys.Where(matches); len(some) > 0 {
		return some
	}
	return keys
}

// HasTTL reports whether the key expires.
func (k Key) HasTTL() bool { return k.Expires != 0 }

// IsSameKey reports whether o is the same key of the same member, whatever its value and TTL.
func (k Key) IsSameKey(o Key) bool {
	return k.Member == o.Member && k.DB == o.DB && k.Name == o.Name
}

// OfLock returns the keys that are most likely those of a lease that ends by a time. A counter or a cache entry lives longer.
func (keys Keys) OfLock(lock string, end time.Duration) Keys {
	return keys.Preferring(func(k Key) bool { return k.HasTTL() && k.Expires <= end }).
		Preferring(func(k Key) bool { return strings.Contains(k.Name, lock) }).
		Preferring(Key.HasTTL)
}

// Lasting returns the keys that cannot have expired between an earlier reading and now.
func (keys Keys) Lasting(earlier Keys, now time.Duration) Keys {
	return keys.Where(func(k Key) bool {
		return slices.ContainsFunc(earlier, func(e Key) bool { return e.IsSameKey(k) && !e.hasExpiredBy(now) })
	})
}

func (k Key) hasExpiredBy(now time.Duration) bool { return k.HasTTL() && k.Expires <= now }

// Names returns the name of each key, also if another member has the same.
func (keys Keys) Names() (names []string) {
	for _, k := range keys {
		names = append(names, k.Name)
	}
	return names
}

// FirstExpiry returns when the first key expires, or 0 if none has a TTL.
func (keys Keys) FirstExpiry() (first time.Duration) {
	for _, k := range keys.Where(Key.HasTTL) {
		if first == 0 || k.Expires < first {
			first = k.Expires
		}
	}
	return first
}

// Has reports whether one of the keys is k, with the same value.
func (keys Keys) Has(k Key) bool {
	return slices.ContainsFunc(keys, func(o Key) bool {
		o.Expires = k.Expires // a renewal does not make it another key
		return o == k
	})
}

// IndexIn returns where a request names one of the keys, or -1.
func (keys Keys) IndexIn(request []byte) int {
	for _, k := range keys {
		if i := bytes.Index(request, []byte(k.Name)); i >= 0 {
			return i
		}
	}
	return -1
}

// MayBeNamedBy reports whether a request names one of the keys, or whether that cannot be seen.
func (keys Keys) MayBeNamedBy(request []byte) bool {
	const tlsData = 0x17 // the first byte of an encrypted TLS record
	return len(keys) == 0 || request[0] == tlsData || keys.IndexIn(request) >= 0
}
