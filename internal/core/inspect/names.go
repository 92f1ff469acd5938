package inspect

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// Found takes what the voters said of a name. at are those that have its keys.
type Found func(name string, answers []node.Answer, at []*node.Voter)

// search goes through the keys of all nodes.
type search struct{ *nodeset.Set }

// Names finds the names that fit a pattern and have a key on a majority of the nodes, in sorted order.
func Names(ctx context.Context, set *nodeset.Set, pattern string, each Found) error {
	begins, fits, err := readPattern(set.Prefix, pattern)
	if err != nil {
		return err
	}
	s := search{set}
	found, err := s.findKeys(ctx, pattern, "", begins, fits)
	if err != nil {
		return err
	}
	maps.DeleteFunc(found, func(_ string, at foundAt) bool { return at.known() < set.Majority })
	for names := range slices.Chunk(slices.Sorted(maps.Keys(found)), NamesAtOnce) {
		began := time.Now()
		if err := s.lookAt(ctx, names, found, each); err != nil {
			return err
		}
		if err := s.Rest(ctx, time.Since(began), nil); err != nil {
			return err
		}
	}
	return nil
}

// Jobs returns the names that fit a pattern and have a run record on any node, in sorted order.
func Jobs(ctx context.Context, set *nodeset.Set, pattern string) ([]string, error) {
	begins, fits, err := readPattern(set.Prefix, pattern)
	if err != nil {
		return nil, err
	}
	all := make(map[string]foundAt)
	for _, kind := range []string{backend.HistoryPrefix, backend.RunPrefix} { // older clients write no history
		found, err := search{set}.findKeys(ctx, pattern, kind, begins, fits)
		if err != nil {
			return nil, err
		}
		maps.Copy(all, found)
	}
	return slices.Sorted(maps.Keys(all)), nil
}

// NamesAtOnce is of how many names a node is asked in one batch.
const NamesAtOnce = 32

// foundAt is, per vote, the voter at which a name's key stands; nil for none.
type foundAt []*node.Voter

// findKeys reads the keys of all nodes at the same time. kind is what stands before a lock's key, "" for the lock itself.
func (s search) findKeys(ctx context.Context, pattern, kind, begins string, fits func(string) bool) (map[string]foundAt, error) {
	var mu sync.Mutex
	found := make(map[string]foundAt)
	failed := make(map[int]error) // per vote
	var wg sync.WaitGroup
	for _, d := range s.servers(failed) {
		wg.Go(func() {
			err := s.scan(ctx, d.by, kind+s.Prefix+begins, func(key string) {
				v, name := s.placeOf(d, kind, key)
				if v == nil || strings.HasPrefix(s.Prefix+name, backend.OwnKeys) || !fits(name) {
					return
				}
				mu.Lock()
				defer mu.Unlock()
				if found[name] == nil {
					found[name] = make(foundAt, len(s.Voters))
				}
				found[name][v.Config().Index] = v
			})
			if err != nil {
				mu.Lock()
				defer mu.Unlock()
				for _, i := range d.votes {
					failed[i] = err
				}
			}
		})
	}
	wg.Wait()
	need := s.Majority
	if ctx.Err() != nil {
		return nil, &diag.Ended{Ctx: ctx.Err(), Cause: context.Cause(ctx)}
	}
	if s.IsClosed() {
		return nil, diag.ErrClosed
	}
	if len(s.Voters)-len(failed) < need {
		var all *multierror.Error
		for _, i := range slices.Sorted(maps.Keys(failed)) {
			all = s.Failed(all, s.Names[i], backend.Keys.String(), failed[i])
		}
		return nil, s.NoMajority(pattern, len(s.Voters)-len(failed), all)
	}
	return found, nil
}

// known is on how many nodes the key was found.
func (p foundAt) known() (n int) {
	for _, v := range p {
		if v != nil {
			n++
		}
	}
	return n
}

// server is the voter through which a server is asked for its keys.
type server struct {
	by     *node.Voter
	owners *cluster.Owners // nil where it is no member of a Cluster
	votes  []int           // which of them it decides
}

// servers are those of all nodes: of a Cluster the masters, each once, whichever buckets
// they have. Votes whose servers are not known are failed.
func (s search) servers(failed map[int]error) (all []server) {
	for i, v := range s.Voters {
		if v.Config().Kind != node.Bucket {
			all = append(all, server{by: v, votes: []int{i}})
		}
	}
	for _, f := range s.Owners {
		at := make(map[string]int)
		for k := range cluster.Buckets {
			v := f.Bucket(k)
			if v == nil {
				continue
			}
			owner, err := f.Owner(k)
			if err != nil {
				failed[v.Config().Index] = err
				continue
			}
			d, ok := at[owner.ID]
			if !ok {
				d = len(all)
				at[owner.ID] = d
				all = append(all, server{by: v, owners: f})
			}
			if !slices.Contains(all[d].votes, v.Config().Index) {
				all[d].votes = append(all[d].votes, v.Config().Index)
			}
		}
	}
	return all
}

// placeOf reads a key: where it stands, and the name that is locked by it.
func (s search) placeOf(d server, kind, key string) (*node.Voter, string) {
	v := d.by
	if d.owners != nil {
		tag, rest, _ := strings.Cut(key, "}")
		tags := cluster.BucketTags()
		k := slices.Index(tags[:], tag+"}")
		if k < 0 {
			return nil, ""
		}
		v, key = d.owners.Bucket(k), rest
	}
	return v, strings.TrimPrefix(key, kind+s.Prefix)
}

// scan reads the keys of a server that begin with that.
func (s search) scan(ctx context.Context, v *node.Voter, begins string, each func(key string)) error {
	for at := ""; ; {
		began := time.Now()
		answers, err := s.AskOf(ctx, []*node.Voter{v}, nil, func(int) backend.Call {
			return backend.Call{Op: backend.Keys, Key: begins, Value: at}
		})
		if err == nil {
			err = answers[0].Err
		}
		if err != nil {
			return err
		}
		for _, key := range answers[0].Reply.Values {
			each(key)
		}
		if at = answers[0].Reply.Value; at == "" {
			return nil
		}
		if err := s.Rest(ctx, time.Since(began), nil); err != nil {
			return err
		}
	}
}

// lookAt inspects names where their keys were found.
func (s search) lookAt(ctx context.Context, names []string, found map[string]foundAt, each Found) error {
	type question struct {
		name string
		vote int
	}
	var who []*node.Voter
	var what []question
	for _, name := range names {
		for i, v := range found[name] {
			if v == nil && s.Voters[i].Config().Kind == node.Bucket {
				continue // it may lie in any bucket, if it came just now
			}
			if v == nil {
				v = s.Voters[i]
			}
			who, what = append(who, v), append(what, question{name, i})
		}
	}
	answers, err := s.AskOf(ctx, who, nil, func(i int) backend.Call {
		return Call(s.Prefix+what[i].name, "")
	})
	if err != nil {
		return err
	}
	for next := 0; next < len(what); {
		name := what[next].name
		of, at := make([]node.Answer, len(s.Voters)), slices.Clone(s.Voters)
		for ; next < len(what) && what[next].name == name; next++ {
			of[what[next].vote], at[what[next].vote] = answers[next], who[next]
		}
		each(name, of, at)
	}
	return nil
}
