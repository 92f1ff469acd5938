package node

import (
	"cmp"
	"slices"
	"sync"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// buckets is a vote on a Cluster. It consists of several voters, each responsible for one bucket of the lock names. A
// call for a lock goes to that lock's bucket, and any other call goes to all buckets.
type buckets struct {
	parts    []*Voter
	bucketOf func(key string) int // returns the index in parts for a key
	usage    usage                // of all parts (bounds.go)
}

// NewBuckets returns a vote that consists of parts. bucketOf maps a key to an index in parts. The vote itself never
// dials d, which is used only for subscriptions.
func NewBuckets(c Config, d backend.Dialer, source clock.Source, parts []*Voter, bucketOf func(key string) int) *Voter {
	v := NewVoter(c, d, source, Watcher{})
	v.buckets = &buckets{parts: parts, bucketOf: bucketOf}
	for _, part := range parts {
		part.partOf = v.buckets
	}
	return v
}

// bucket returns the voter that is responsible for key.
func (f *buckets) bucket(key string) *Voter {
	return f.parts[f.bucketOf(key)]
}

// submit routes c for Voter.Submit.
func (f *buckets) submit(c *Call, now clock.Moment, inline bool) {
	switch {
	case c.Token != nil:
		f.bucket(c.Token.RoutingKey).Submit(c, now, inline)
	case c.Own.RoutingKey != "", c.Own.Key != "":
		f.bucket(cmp.Or(c.Own.RoutingKey, c.Own.Key)).Submit(c, now, inline)
	default:
		f.all(c, now)
	}
}

// all sends c to every bucket, and delivers the worst of their answers.
func (f *buckets) all(c *Call, now clock.Moment) {
	w := &worst{c: c, buckets: f, open: len(f.parts), rank: -1}
	for i, v := range f.parts {
		own := *c.Own
		// Node is the bucket's index here. No call is run inline, so that the buckets work in parallel.
		v.Submit(&Call{Op: c.Op, Node: int32(i), Own: &own, Sink: w, Patient: c.Patient}, now, false) // #nosec G115 -- at most 64
	}
}

// worst is the Sink that collects the answers of all buckets, and keeps the worst.
type worst struct {
	mu      sync.Mutex
	c       *Call // the call to answer
	buckets *buckets
	open    int // how many buckets have yet to answer
	rank    int // the rank of a; -1 before the first answer
	a       Answer
	reply   backend.Reply // a copy of a.Reply, which a Sink must not retain
}

func (w *worst) Answered(c *Call, a *Answer) {
	rank, b := w.buckets.judge(int(c.Node), a)

	w.mu.Lock()
	if rank > w.rank {
		w.rank = rank
		w.a = b
		if a.Reply != nil {
			w.reply = *a.Reply
		}
	}
	w.open--
	last := w.open == 0
	w.mu.Unlock()

	// After the last answer no other goroutine uses w, so the mutex is not needed.
	if last {
		if w.a.Reply != nil {
			w.a.Reply = &w.reply
		}
		deliver(w.c, &w.a)
	}
}

// judge ranks the answer of bucket i; a higher rank is worse. b is a copy of a, which has become an error if its
// connection check shows that the server cannot vote.
func (f *buckets) judge(i int, a *Answer) (rank int, b Answer) {
	v := f.parts[i]
	b = *a
	if b.Err == nil && b.Reply != nil && b.Reply.HasFacts() {
		b.Err = v.HelloError(b.Reply)
		if b.Err == nil {
			// Each kind of seal has an even rank, which leaves 1 for a valid seal in quarantine.
			kind, _ := v.Spec().Kind(b.Reply.Seal, b.Reply.Replid)
			rank = slices.Index([]seal.Kind{seal.Ours, seal.Stale, seal.Missing, seal.Foreign}, kind) * 2
			if kind == seal.Ours && b.Reply.Quarantined {
				rank++
			}
			return rank, b
		}
	}

	if b.Err != nil {
		b.Code = backend.Error
		return 8, b // worse than any seal
	}
	return 0, b
}
