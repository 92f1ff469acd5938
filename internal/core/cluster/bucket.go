package cluster

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"strconv"
	"sync"

	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file holds the fixed mapping from lock names to slots, and gives each bucket its voter. The mapping is part of the
// stored format: changing it would require a different seal.

// Buckets is the number of buckets among which lock names are divided. Each bucket has its own seal.
const Buckets = 64

const slotCount = 16384

// BucketTags returns the hash tags of the buckets. The tag of bucket k hashes to exactly slot 256k. So for any number
// of votes v, the buckets in the i-th of v parts of the list are also in the i-th of v parts of the slots.
var BucketTags = sync.OnceValue(func() (tags [Buckets]string) {
	for k, n := range bucketNumbers {
		tags[k] = fmt.Sprintf("{b%d-%d}", k, n)
	}
	return tags
})

// bucketNumbers are the suffixes that give each tag its slot. They were found by brute force, and a test verifies them.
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

// BucketSlot returns the slot of bucket k.
func BucketSlot(k int) int { return k * slotCount / Buckets }

// bucketsOf returns the range [from, to) of a vote's buckets: those with k·votes/64 == vote.
func bucketsOf(vote, votes int) (from, to int) {
	ceil := func(i int) int { return (i*Buckets + votes - 1) / votes }
	return ceil(vote), ceil(vote + 1)
}

// BucketFor returns the bucket of a key within a vote. The key has the same relative position in every vote's range, so
// that its buckets are on different masters even if there are more masters than votes.
func BucketFor(key string, vote, votes int) int { return BucketAt(Share(key), vote, votes) }

// Share returns a key's relative position within each vote's range of buckets, from 0 to [Buckets]-1.
func Share(key string) int {
	h := fnv.New64a()
	_, _ = h.Write([]byte(key))
	return int(h.Sum64() % Buckets) // #nosec G115 -- below 64
}

// BucketAt returns the bucket for a [Share] within a vote.
func BucketAt(share, vote, votes int) int {
	from, to := bucketsOf(vote, votes)
	return from + share*(to-from)/Buckets
}

// bucketName names a bucket for errors and logs.
func bucketName(vote string, k int) string { return vote + " bucket " + strconv.Itoa(k) }

// Join creates the voter for one vote of the Cluster, and the voters of its buckets. The buckets get consecutive seal
// indexes, starting at c.SealIndex.
func (o *Owners) Join(vote *Vote, c node.Config, w node.Watcher) (all *node.Voter, parts []*node.Voter) {
	c.Kind = trust.Bucket
	c.ClusterVotes = vote.Cluster.Votes
	o.testMode = c.Deployment.IsTestMode()
	o.takesProxies = !c.Deployment.HasQuarantine()
	o.patience = cmp.Or(o.patience, c.Patience)
	o.lookupPace = hedge.Pace{Patience: o.patience}
	c.Patience = o.patience

	from, to := bucketsOf(vote.Index, c.ClusterVotes)
	for k := from; k < to; k++ {
		part := c
		part.Name = bucketName(c.Name, k)
		part.SealIndex = c.SealIndex + k - from
		o.buckets[k] = node.NewVoter(part, &bucketDialer{owners: o, bucket: k, name: part.Name}, o.clock, w)
	}

	parts = o.buckets[from:to]
	at := func(key string) int { return BucketFor(key, vote.Index, c.ClusterVotes) - from }
	return node.NewBuckets(c, &PlacedVote{vote, o}, o.clock, parts, at), parts
}
