package locktest

import (
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/cluster"
)

// This file finds the places of keys on a fake Cluster with three votes, for the tests of leases in several parts.

const placeVotes = 3

// bucketsFor returns the bucket of a routing key on each vote.
func bucketsFor(routingKey string) (buckets []int) {
	for vote := range placeVotes {
		buckets = append(buckets, cluster.BucketFor(routingKey, vote, placeVotes))
	}
	return buckets
}

// NamesApart returns n names, up to 21, that share no bucket. They are in the order of their parts.
func NamesApart(n int) (names []string) {
	var taken []int
	for i := 0; len(names) < n; i++ {
		name := fmt.Sprint("account:", i)
		buckets := bucketsFor(DefaultPrefix + name)
		if !slices.ContainsFunc(buckets, func(k int) bool { return slices.Contains(taken, k) }) {
			names = append(names, name)
			taken = append(taken, buckets...)
		}
	}

	slices.SortFunc(names, func(a, b string) int { return cluster.Share(DefaultPrefix+a) - cluster.Share(DefaultPrefix+b) })
	return names
}

// Overlapping returns a name and a text for WithBucket that lead to the same bucket on the given number of votes.
func Overlapping(votes int) (name, bucket string) {
	for i := 0; ; i++ {
		name = fmt.Sprint("account:", i%64)
		bucket = fmt.Sprint("bucket ", i/64)

		same := 0
		for vote, k := range bucketsFor(bucket) {
			if k == bucketsFor(DefaultPrefix + name)[vote] {
				same++
			}
		}
		if same == votes {
			return name, bucket
		}
	}
}

// FakeLock is the key of a lock at one place of a fake Cluster, on all votes.
type FakeLock struct {
	cluster *FakeCluster
	key     string
	buckets []int
}

// OwnKey returns the key that every caller takes for a name.
func (f *FakeCluster) OwnKey(name string) FakeLock { return f.KeyIn(DefaultPrefix+name, name) }

// KeyIn returns the key that a client of 0.8 takes for a name, with WithBucket(bucket).
func (f *FakeCluster) KeyIn(bucket, name string) FakeLock {
	return FakeLock{f, DefaultPrefix + name, bucketsFor(bucket)}
}

// each calls do with the master and the tagged key of each vote.
func (l FakeLock) each(do func(master int, key string)) {
	for master := range l.cluster.Mems {
		for _, k := range l.cluster.Those(master) {
			if slices.Contains(l.buckets, k) {
				do(master, cluster.BucketTags()[k]+l.key)
			}
		}
	}
}

// Put sets the key on every vote.
func (l FakeLock) Put(token string, ttl time.Duration) {
	l.each(func(master int, key string) { l.cluster.Mems[master].Put(key, token, ttl) })
}

// Delete deletes the key on every vote.
func (l FakeLock) Delete() {
	l.each(func(master int, key string) { l.cluster.Mems[master].Delete(key) })
}

// Count returns on how many votes the key exists.
func (l FakeLock) Count() (votes int) {
	l.each(func(master int, key string) {
		if _, _, exists := l.cluster.Mems[master].Get(key); exists {
			votes++
		}
	})
	return votes
}

// Refuse makes the key's buckets answer every call with an error, or with "" serve again.
func (l FakeLock) Refuse(words string) {
	for _, k := range l.buckets {
		l.cluster.Refuse(k, words)
	}
}
