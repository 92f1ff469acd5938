package nodeset

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// changeover is a change of the list of nodes at work. Its posts are the places of both
// lists where a seal stands, each once.
type changeover struct {
	op         string
	set        *Set // whose list is in force afterwards
	rest       *Set // the nodes that only the other list has; nil for none
	other      int  // how many nodes the other list has
	posts      []*post
	gone       map[string]bool
	quarantine time.Duration // the longest of all
}

// post is a place where a seal stands.
type post struct {
	set   *Set
	i     int  // of its places
	stays bool // in the list that is in force afterwards
	other bool // in the other list
	away  bool // shut down for good

	text, replid string // the seal, and the replid that the node shows
	seal         seal.Seal
	known        bool // the seal was read
}

// voter is the place's.
func (p *post) voter() *node.Voter { return p.set.Places[p.i] }

// name is the place's, for messages.
func (p *post) name() string { return p.set.Deployment.Names[p.i] }

// newChangeover puts a change together. It does no I/O.
func (s *Set) newChangeover(op string, other, gone []Site) (*changeover, error) {
	c := &changeover{op: op, set: s, other: len(other), gone: make(map[string]bool)}
	for _, n := range gone {
		c.gone[n.Where] = true
	}
	in := make(map[string]bool)
	var rest []Site
	away := 0
	for _, n := range other {
		in[n.Where] = true
		if c.gone[n.Where] {
			away++
		} else if !slices.Contains(s.Where, n.Where) {
			rest = append(rest, n)
		}
	}
	if len(other) > 0 && 2*(len(other)-away) <= len(other) {
		return nil, diag.Wrong("gone nodes", fmt.Sprintf("%d of %d", away, len(other)), "are too many: a majority of either list is needed; bring nodes back")
	}
	c.add(s, func(where string) (bool, bool) { return true, in[where] })
	if len(rest) > 0 {
		c.rest = New(rest, s.Settings, func(*node.Voter, node.Note) {})
		c.rest.Deployment.N = c.other // for messages
		c.add(c.rest, func(string) (bool, bool) { return false, true })
	}
	return c, nil
}

// add makes posts of the places of a set, whose pipelines leave sealing to the change.
func (c *changeover) add(s *Set, lists func(where string) (stays, other bool)) {
	s.Deployment.BeginByHand()
	for i, v := range s.Places {
		where := s.Where[v.Config().Index]
		p := &post{set: s, i: i, away: c.gone[where]}
		p.stays, p.other = lists(where)
		c.posts = append(c.posts, p)
	}
}

// end lets the pipelines seal again, and closes what was opened for the change.
func (c *changeover) end() {
	if c.rest != nil {
		c.rest.close()
	}
	c.set.Deployment.EndByHand()
	c.set.askedAll()
}

// sets are those that the posts belong to.
func (c *changeover) sets() []*Set {
	if c.rest == nil {
		return []*Set{c.set}
	}
	return []*Set{c.set, c.rest}
}

// of are the posts of a set.
func (c *changeover) of(s *Set) (own []*post) {
	for _, p := range c.posts {
		if p.set == s {
			own = append(own, p)
		}
	}
	return own
}

// look reads every seal. All nodes must answer but those that are gone.
func (c *changeover) look(ctx context.Context) error {
	servers := make(map[string]*post)
	for _, s := range c.sets() {
		own := c.of(s)
		seen, err := s.survey(ctx, c.op, func(i int) bool { return own[i].away })
		if err != nil {
			if _, silent := errors.AsType[*unansweredError](err); silent && (s == c.rest || c.op == opUndo) {
				return fmt.Errorf("%w; a node that leaves and is off for good need not answer: name it as gone (--gone)", err)
			}
			return err
		}
		for i, p := range own {
			c.quarantine = max(c.quarantine, s.Places[i].Quarantine())
			if p.away || seen[i].Err != nil {
				p.away = true
				continue
			}
			p.text, p.replid = seen[i].Reply.Seal, seen[i].Reply.Replid
			id := seen[i].Reply.Facts.RunID
			if q := servers[id]; q != nil && q.set != s || q != nil && s.Places[i].Config().Votes == 0 {
				return c.twice(p, q)
			}
			servers[id] = p
			if p.seal, p.known = seal.Parse(p.text); !p.known {
				continue
			}
			q := seal.Quarantine(p.seal.MaxTTL)
			if p.seal.Mode != seal.Moving { // which has the whole of it
				q += s.Places[i].Quarantine() - s.Deployment.Quarantine // what an old master may go on for
			}
			c.quarantine = max(c.quarantine, q)
		}
	}
	return nil
}

// twice refuses a server that is in both lists and written in two ways. Its seal would
// have two posts, one of which stays while the other leaves. That goes for a whole
// Cluster, which may have moved buckets between the two questions: any master of it in
// both tells.
func (c *changeover) twice(p, q *post) error {
	what, other := "node "+p.name(), q.name()
	if p.voter().Config().IsGroup() != q.voter().Config().IsGroup() {
		return diag.Wrong(what, "", "is the same server as "+other+"; write it alike in both lists: a master that gets sentinels stays in its list, and only the address that clients have for it changes")
	}
	if p.voter().Config().Votes == 0 || q.voter().Config().Votes == 0 {
		return diag.Wrong(what, "", "is the same server as "+other+", under another address; write it alike in both lists")
	}
	return diag.Wrong(what, "", "is in the same Cluster as "+other+", with other addresses or another number of votes; write it alike in both lists: "+
		"to change the votes of one Cluster, give all clients the new number and make it valid with Reseal (redlock init --replace), by itself")
}

// foreign is a seal that the change does not expect.
func (c *changeover) foreign(p *post) error {
	return p.set.Deployment.SawForeign(p.i, p.voter().Spec(), p.seal, p.text)
}

// judge says whether the seals that stand are those of a change from the old list
// to the new one, at any step of it.
func (c *changeover) judge() error {
	moved, old := 0, 0 // in how many places the new list's seal stands, and in how many one of before
	for _, p := range c.posts {
		spec := p.voter().Spec()
		switch {
		case p.away && p.stays:
			return diag.Wrong("node "+p.name(), "", "is to be gone and in the new list; leave it out of one")
		case p.away, p.text == "":
		case c.isMoving(p), c.isUndoing(p):
			old++
		case p.seal.Mode == seal.Retired && (!p.stays || !p.other):
			if p.other {
				old++
			}
		case p.stays && p.seal.Spec == spec:
			moved++
		case p.other && p.seal.Mode == spec.Mode && p.seal.N == c.other && p.seal.List < spec.List:
			old++
		case p.other && p.seal.Mode == spec.Mode && p.seal.N == c.other:
			return diag.Wrong("list version", strconv.Itoa(spec.List), fmt.Sprintf("must be above the old list's, which is %d: take %d, and give it to the clients of the new list", p.seal.List, p.seal.List+1))
		default:
			return c.foreign(p)
		}
	}
	if old+moved == 0 {
		return diag.Wrong("old list", "", "has no node with a seal, so there is nothing to move; seal the new list with Init (redlock init)")
	}
	return nil
}

// isMoving says that a post has this change's first seal.
func (c *changeover) isMoving(p *post) bool {
	want := c.set.Deployment
	return p.seal.Mode == seal.Moving && p.seal.N == want.N && p.seal.List == want.List
}

// isUndoing says that a post has the first seal of an undo of this change.
func (c *changeover) isUndoing(p *post) bool {
	return p.seal.Mode == seal.Moving && p.seal.N == c.other && p.seal.List < c.set.Deployment.List
}

// closed says that no node of the old list can grant: the first phase is over.
// Another look may find a node open again that was emptied meanwhile; then it is
// done again, on all nodes.
func (c *changeover) closed() bool {
	for _, p := range c.posts {
		moved := p.stays && p.seal.Spec == p.voter().Spec()
		if p.other && !p.away && !c.isMoving(p) && p.seal.Mode != seal.Retired && !moved || c.isUndoing(p) {
			return false
		}
	}
	return true
}

// begun says that some node has a first phase's seal.
func (c *changeover) begun() bool {
	for _, p := range c.posts {
		if p.seal.Mode == seal.Moving {
			return true
		}
	}
	return false
}

// judgeUndo says whether a change can be taken back.
func (c *changeover) judgeUndo() error {
	for _, p := range c.posts {
		switch mode := p.seal.Mode; {
		case p.away, p.text == "", mode == seal.Moving && p.seal.List > c.set.Deployment.List, c.isMoving(p), mode == seal.Retired:
		case p.stays && p.seal.Spec == p.voter().Spec():
		case p.other && mode == c.set.Deployment.Mode && p.seal.List > c.set.Deployment.List:
			return diag.Wrong("node "+p.name(), "", "bears the new list's seal, so clients of it may be at work; finish the change, and move back with the next version")
		default:
			return c.foreign(p)
		}
	}
	return nil
}

func (c *changeover) all(*post) bool       { return true }
func (c *changeover) staying(p *post) bool { return p.stays }
func (c *changeover) leaving(p *post) bool { return !p.stays }

// moving is the first phase's seal. It keeps the whole quarantine as its max TTL,
// for whoever goes on with the change. It is written anew wherever it stands, so that
// who has read the older one can write nothing over it: of a change and its undo
// that run at the same time one at most comes to its second phase.
func (c *changeover) moving(p *post) (seal.Spec, time.Duration, time.Duration) {
	s := p.voter().Spec()
	s.Mode, s.N, s.List, s.MaxTTL = seal.Moving, c.set.Deployment.N, c.set.Deployment.List, resealedTTL(c.quarantine)
	return s, clock.Read(p.set.Clock).Wall, 0
}

// opened is the seal of the list that is in force afterwards.
func (c *changeover) opened(p *post) (seal.Spec, time.Duration, time.Duration) {
	n := p.voter()
	past := c.quarantine - n.Quarantine() // the time is past by at + the node's Q, as with Reseal
	return n.Spec(), clock.Read(p.set.Clock).Wall + past, clock.CeilMillis(c.quarantine)
}

// retired is the seal of a node that leaves.
func (c *changeover) retired(p *post) (seal.Spec, time.Duration, time.Duration) {
	s := p.voter().Spec()
	s.Mode, s.N, s.List = seal.Retired, max(c.set.Deployment.N, 1), c.set.Deployment.List
	return s, clock.Read(p.set.Clock).Wall, 0
}

// write puts a seal on the posts that are picked and do not bear it, each over the
// one that was read there: whoever changed it meanwhile stops the change.
func (c *changeover) write(ctx context.Context, picked func(*post) bool, sealFor func(*post) (spec seal.Spec, at, quarantine time.Duration)) error {
	var all *multierror.Error
	for _, s := range c.sets() {
		own := c.of(s)
		calls := make(map[int]backend.Call)
		var nodes []int
		for i, p := range own {
			spec, at, q := sealFor(p)
			if p.away || !picked(p) || p.text != "" && p.known && p.seal.Spec == spec && spec.Mode != seal.Moving {
				continue
			}
			nodes = append(nodes, i)
			call := s.About(backend.Seal)
			call.Expect, call.Value, call.TTL = p.text, s.Places[i].SealOf(spec, at, p.replid), q
			calls[i] = call
		}
		if len(nodes) == 0 {
			continue
		}
		answers, err := s.AskOf(ctx, s.Places, nodes, func(i int) backend.Call { return calls[i] })
		if err != nil {
			return err
		}
		for _, i := range nodes {
			if err := s.sealed(i, &answers[i]); err != nil {
				all = s.Failed(all, s.Deployment.Names[i], c.op, err)
				continue
			}
			p := own[i]
			p.text = calls[i].Value
			p.seal, p.known = seal.Parse(p.text)
		}
	}
	if all == nil {
		return nil
	}
	return fmt.Errorf("redlock: %s is not complete, and must be repeated: %w", c.op, all)
}
