package inspect

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file lists the locks and jobs that match a pattern, as for "redlock ls". It scans the servers' keys, because an
// index of the locks would cost every acquire a write, and be wrong after a crash.

// Found receives the nodes' answers about one lock. at holds, by node, the voter that has the lock's keys. A node of a
// Cluster on which no key was found is not asked. It has the zero Answer, or the error of its scan.
type Found func(name string, answers []node.Answer, at []*node.Voter)

// search scans the keys of all nodes, and reads the locks that it finds.
type search struct {
	*nodeset.Set
	pattern string
	failed  []error // by node: why its keys were not all read; set by findKeys
}

// Names calls each, in sorted order, for the locks that match pattern and have a key on a majority of the nodes.
func Names(ctx context.Context, set *nodeset.Set, pattern string, each Found) error {
	s := &search{Set: set, pattern: pattern}
	found, err := s.findKeys(ctx, "", "")
	if err != nil {
		return err
	}

	maps.DeleteFunc(found, func(_ string, at foundAt) bool { return at.count() < set.Majority })
	return s.inspectAll(ctx, found, each)
}

// Busy calls each, in sorted order, for the locks that match pattern and have a key or a queue on any node.
// Like Names, it takes one scan.
func Busy(ctx context.Context, set *nodeset.Set, pattern string, each Found) error {
	s := &search{Set: set, pattern: pattern}
	found, err := s.findKeys(ctx, "*", "", backend.QueuePrefix)
	if err != nil {
		return err
	}
	return s.inspectAll(ctx, found, each)
}

// inspectAll inspects the locks in batches. After each batch it sleeps for as long as the batch took, to limit the load.
func (s *search) inspectAll(ctx context.Context, found map[string]foundAt, each Found) error {
	for names := range slices.Chunk(slices.Sorted(maps.Keys(found)), NamesAtOnce) {
		began := time.Now()
		if err := s.inspectBatch(ctx, names, found, each); err != nil {
			return err
		}
		if err := s.Sleep(ctx, time.Since(began), nil); err != nil {
			return err
		}
	}
	return nil
}

// Jobs returns the sorted names of the locks that match pattern and have a run record on any node.
func Jobs(ctx context.Context, set *nodeset.Set, pattern string) ([]string, error) {
	// The glob covers histories (j) and period markers (r). Data of 0.x may have only the marker.
	s := &search{Set: set, pattern: pattern}
	found, err := s.findKeys(ctx, backend.OwnKeys+"[jr]:", backend.HistoryPrefix, backend.RunPrefix)
	return slices.Sorted(maps.Keys(found)), err
}

// NamesAtOnce is the number of locks that are inspected in one batch.
const NamesAtOnce = 32

// foundAt holds, by node, the voter at which a lock's key was found, or nil.
type foundAt []*node.Voter

// findKeys returns the locks that match the pattern and have a key of one of the given kinds. A kind is the prefix before
// the lock's key, or "" for the lock itself. glob must match all kinds, and may match more.
func (s *search) findKeys(ctx context.Context, glob string, kinds ...string) (map[string]foundAt, error) {
	want, err := readPattern(s.Prefix, s.pattern)
	if err != nil {
		return nil, err
	}

	found := make(map[string]foundAt)
	add := func(at *node.Voter, key string) error {
		for _, kind := range kinds {
			// With an empty key prefix, the library's own keys would pass for locks.
			name, ok := strings.CutPrefix(key, kind+s.Prefix)
			if !ok || strings.HasPrefix(key[len(kind):], backend.OwnKeys) || !want.matches(name) {
				continue
			}

			if found[name] == nil {
				found[name] = make(foundAt, len(s.Voters))
			}
			found[name][at.Config().Index] = at
		}
		return nil
	}

	if want.exact {
		s.failed, err = s.findKeysOf(ctx, kinds, s.Prefix+want.start, add)
	} else {
		s.failed, err = s.Scan(ctx, nodeset.Search{Glob: glob + backend.GlobEscape(s.Prefix+want.start) + "*", Found: add})
	}
	if err != nil {
		return nil, err
	}

	// A held lock has its key on a majority. Only the complete scans of a majority are sure to meet one of those nodes.
	if err := s.requireMajority(backend.Keys.String(), s.failed); err != nil {
		return nil, err
	}
	return found, nil
}

// requireMajority returns an error unless op has succeeded on a majority. failed has each node's error, or nil.
func (s *search) requireMajority(op string, failed []error) error {
	var all *multierror.Error
	complete := 0
	for i, why := range failed {
		if why == nil {
			complete++
		} else {
			all = s.Failed(all, s.Names[i], op, why)
		}
	}

	if complete < s.Majority {
		return s.NoMajority(s.pattern, complete, all)
	}
	return nil
}

// findKeysOf replaces [nodeset.Set.Scan] for the keys of a single lock. It asks every bucket of a Cluster, since the holder
// may have chosen any of them.
func (s *search) findKeysOf(ctx context.Context, kinds []string, key string, found func(*node.Voter, string) error) ([]error, error) {
	failed := make([]error, len(s.Voters))
	// SealSites has every voter, with each node of a Cluster replaced by its buckets. AskOf with nil asks them all.
	for _, kind := range kinds {
		answers, err := s.AskOf(ctx, s.SealSites, nil, func(int) backend.Call { return backend.Call{Op: backend.ReadType, Key: kind + key} })
		for i, at := range s.SealSites {
			switch {
			case answers[i].Err != nil:
				failed[at.Config().Index] = answers[i].Err
			case err == nil && answers[i].Reply.Type != "none":
				err = found(at, kind+key)
			}
		}
		if err != nil {
			return nil, err
		}
	}
	return failed, nil
}

// count returns the number of nodes on which the key was found.
func (p foundAt) count() (n int) {
	for _, v := range p {
		if v != nil {
			n++
		}
	}
	return n
}

// inspectBatch inspects the named locks on every node, even one on which the scan found no key. In a Cluster it asks
// only the buckets in which a key was found.
func (s *search) inspectBatch(ctx context.Context, names []string, found map[string]foundAt, each Found) error {
	type question struct {
		name string
		node int
	}

	var voters []*node.Voter
	var questions []question
	for _, name := range names {
		for i, v := range found[name] {
			if v == nil && s.Voters[i].Config().Kind == trust.Bucket {
				continue // a key that was created after the scan could be in any bucket
			}
			if v == nil {
				v = s.Voters[i]
			}
			voters = append(voters, v)
			questions = append(questions, question{name, i})
		}
	}

	answers, err := s.AskOf(ctx, voters, nil, func(i int) backend.Call {
		return Call(s.Prefix+questions[i].name, "")
	})
	if err != nil {
		return err
	}

	// The questions about one lock are adjacent, but their number varies.
	for next := 0; next < len(questions); {
		name := questions[next].name
		byNode := make([]node.Answer, len(s.Voters))
		at := slices.Clone(s.Voters)
		failed := slices.Clone(s.failed) // stays for the nodes that were not asked
		for ; next < len(questions) && questions[next].name == name; next++ {
			i := questions[next].node
			byNode[i] = answers[next]
			at[i] = voters[next]
			failed[i] = answers[next].Err
			if diag.LacksRight(failed[i]) {
				failed[i] = nil // SCAN also finds the locks that this user may not read, which are none of its business
			}
		}

		// The nodes may have fallen silent since the scan. To leave the lock out would then call it free.
		if err := s.requireMajority("inspect", failed); err != nil {
			return err
		}
		for i := range byNode {
			byNode[i].Err = cmp.Or(byNode[i].Err, failed[i])
		}
		each(name, byNode, at)
	}
	return nil
}
