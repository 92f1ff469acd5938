package cluster

import (
	"fmt"
	"hash/fnv"
	"strconv"
	"sync"
)

// This file is the fixed map from names to slots. It is part of what is stored
// on servers: another one would be another seal.

// Buckets is into how many parts names are divided. Each has a seal.
const Buckets = 64

const slotCount = 16384

// BucketTags are the hash tags of the buckets. That of bucket k lies in the very
// slot 256k, so that with v votes it lies in the same v-th part of the slots as
// the bucket in the list of buckets, for every v.
var BucketTags = sync.OnceValue(func() (tags [Buckets]string) {
	for k, n := range bucketNumbers {
		tags[k] = fmt.Sprintf("{b%d-%d}", k, n)
	}
	return tags
})

// bucketNumbers were found by trying; a test computes their slots.
var bucketNumbers = [Buckets]int{
	2580, 15518, 7858, 12425, 10229, 43510, 12466, 13741,
	6192, 21461, 45995, 100516, 43342, 15309, 19778, 4083,
	2412, 2147, 17878, 5695, 10193, 8729, 565, 420,
	14148, 42103, 13075, 5694, 17029, 9449, 15658, 43613,
	2745, 2210, 1048, 16861, 11191, 23275, 28373, 15900,
	11104, 10223, 5818, 40072, 10260, 11147, 2927, 8297,
	14385, 23713, 13286, 21162, 15851, 1608, 960, 825,
	22849, 3488, 43050, 1428, 3956, 18715, 43886, 29199,
}

// BucketSlot is the slot of a bucket.
func BucketSlot(k int) int { return k * slotCount / Buckets }

// bucketsOf are the buckets of a vote: those with k·votes/64 == vote.
func bucketsOf(vote, votes int) (from, to int) {
	ceil := func(i int) int { return (i*Buckets + votes - 1) / votes }
	return ceil(vote), ceil(vote + 1)
}

// BucketFor is where a key stands on a vote: on all votes equally far into their
// part, so that the places of a name are apart also where there are more masters
// than votes.
func BucketFor(key string, vote, votes int) int { return BucketAt(Share(key), vote, votes) }

// Share returns how far into each vote's part a key stands, from 0 to below [Buckets].
func Share(key string) int {
	h := fnv.New64a()
	_, _ = h.Write([]byte(key))
	return int(h.Sum64() % Buckets) // #nosec G115 -- below 64
}

// BucketAt returns the bucket of a [Share] on a vote.
func BucketAt(share, vote, votes int) int {
	from, to := bucketsOf(vote, votes)
	return from + share*(to-from)/Buckets
}

// bucketName names a bucket for errors and logs.
func bucketName(vote string, k int) string { return vote + " bucket " + strconv.Itoa(k) }
