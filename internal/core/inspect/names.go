package inspect

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/backend"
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
	found, err := s.findKeys(ctx, pattern, "", 0, begins, fits)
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
	found, err := search{set}.findKeys(ctx, pattern, jobKeys, len(backend.RunPrefix), begins, fits)
	return slices.Sorted(maps.Keys(found)), err
}

// jobKeys matches [backend.HistoryPrefix] and, as older clients write no history, [backend.RunPrefix].
const jobKeys = backend.OwnKeys + "[jr]:"

// NamesAtOnce is of how many names a node is asked in one batch.
const NamesAtOnce = 32

// foundAt is, per vote, the voter at which a name's key stands; nil for none.
type foundAt []*node.Voter

// findKeys returns the names that fit, by their keys. kind is the glob of what stands before a lock's key, and skip how
// long that is; "" and 0 for the lock itself.
func (s search) findKeys(ctx context.Context, pattern, kind string, skip int, begins string, fits func(string) bool) (map[string]foundAt, error) {
	found := make(map[string]foundAt)
	failed, err := s.Scan(ctx, nodeset.Search{Glob: kind + backend.GlobEscape(s.Prefix+begins) + "*", Found: func(at *node.Voter, key string) error {
		if name := key[skip+len(s.Prefix):]; !strings.HasPrefix(key[skip:], backend.OwnKeys) && fits(name) {
			if found[name] == nil {
				found[name] = make(foundAt, len(s.Voters))
			}
			found[name][at.Config().Index] = at
		}
		return nil
	}})
	if err != nil {
		return nil, err
	}
	var all *multierror.Error
	complete := 0
	for i, why := range failed {
		if why == nil {
			complete++
		} else {
			all = s.Failed(all, s.Names[i], backend.Keys.String(), why)
		}
	}
	if complete < s.Majority {
		return nil, s.NoMajority(pattern, complete, all)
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
