package nodeset

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file acts on a mutex's plain key in each Cluster of a Set. On any other node, that is the lock's own key.

// PlainFinding is what the Clusters had at a plain key.
type PlainFinding struct {
	IsTaken  bool // one has the key of another holder
	IsTheirs bool // go-redsync's key with the value stands for a quorum of the votes
	HasValue bool // one has a key with the value, of either library
}

// leastPlainPatience keeps a short node timeout from skipping a master that is only slow. No other node makes up for it.
const leastPlainPatience = time.Second

// AskPlain runs c in every Cluster, for the lock with that name. It sets c.Key, and limits c.Patience, which may be zero.
func (s *Set) AskPlain(ctx context.Context, name string, c cluster.PlainCall) (found PlainFinding, err error) {
	c.Key = s.Prefix + name
	longest := max(s.Timeout, leastPlainPatience)
	c.Patience = min(cmp.Or(c.Patience, longest), longest)

	var mu sync.Mutex
	var wg sync.WaitGroup
	theirs := 0
	for _, o := range s.Owners {
		wg.Go(func() {
			state, failure := o.Plain(ctx, c)
			mu.Lock()
			defer mu.Unlock()

			err = cmp.Or(err, failure)
			found.IsTaken = found.IsTaken || state == cluster.PlainOther //mutant:PlainKeyIgnored false
			found.HasValue = found.HasValue || state == cluster.PlainTheirs || state == cluster.PlainOurs
			if state == cluster.PlainTheirs {
				theirs += o.Cluster.Votes
			}
		})
	}
	wg.Wait()

	found.IsTheirs = theirs >= s.Majority
	return found, diag.Keys{Prefix: s.Prefix}.ExplainPlain(err)
}

// BreakPlain deletes the plain key of a lock if it has the token, and reports whether it had. A lock that is no mutex has
// no such key, and needs no right to it.
func (s *Set) BreakPlain(ctx context.Context, name, token string) (bool, error) {
	found, err := s.AskPlain(ctx, name, cluster.PlainCall{Op: cluster.PlainDrop, Value: token})

	// The empty prefix is that of redsync.New, so its keys may be go-redsync's, which have no note.
	if !errors.Is(err, diag.ErrConfig) || s.Prefix == "" {
		return found.HasValue, err
	}
	if note, _ := s.AskPlain(ctx, name, cluster.PlainCall{Op: cluster.PlainRead, Value: token, OnNote: true}); !note.HasValue {
		return false, nil
	}
	return false, err
}
