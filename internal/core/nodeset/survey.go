package nodeset

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
)

// This file asks every place where a seal stands, for commands of which each needs all answers.

// everyPlace lists all places.
func (s *Set) everyPlace() []int {
	all := make([]int, len(s.Places))
	for i := range all {
		all[i] = i
	}
	return all
}

// survey asks every place for its seal, but those whose absence is excused, and
// insists on every answer.
func (s *Set) survey(ctx context.Context, op string, excused func(place int) bool) ([]node.Answer, error) {
	nodes := s.everyPlace()
	if excused != nil {
		nodes = slices.DeleteFunc(nodes, excused)
	}
	answers, err := s.askEach(ctx, nodes, func(int) backend.Call { return s.aboutChange(backend.Hello) })
	if err != nil {
		return nil, err
	}
	granted, failed := 0, 0
	var all *multierror.Error
	var conf error
	told := make([]bool, len(s.Voters)) // one line for a vote is enough, which may be many buckets
	for _, i := range nodes {
		a := &answers[i]
		if a.Err == nil {
			a.Err = s.Places[i].HelloError(a.Reply)
		}
		if a.Err == nil {
			granted++
			continue
		}
		failed++
		if vote := s.Places[i].Config().Index; !told[vote] {
			all, told[vote] = s.Failed(all, s.Deployment.Names[i], op, a.Err), true
		}
		if _, ok := errors.AsType[*diag.Config](a.Err); ok {
			conf = a.Err
		}
	}
	switch {
	case failed == 0:
		return answers, nil
	case conf != nil:
		return answers, &diag.ConfigOfNodes{Conf: diag.Wrong(op, "", "needs every node"), Nodes: all}
	}
	return answers, &unansweredError{op, s.Missing(op, len(s.Places), granted, failed, all)}
}

// unansweredError is that some node did not answer where all have to.
type unansweredError struct {
	op  string
	err error
}

func (e *unansweredError) Error() string {
	return fmt.Sprintf("redlock: %s needs every node to answer: %v", e.op, e.err)
}

func (e *unansweredError) Unwrap() error { return e.err }

// HandPatience is how long a place that has to answer is asked again and again before
// it counts as silent. Each question has its whole time, however far the place is.
const HandPatience = 2 * time.Second

// askEach asks places of which every one has to answer, those that were not in time
// again: an operator's command must not fail for one slow moment of one node. The
// call only reads, so that asking twice does not matter.
func (s *Set) askEach(ctx context.Context, nodes []int, callFor func(place int) backend.Call) ([]node.Answer, error) {
	answers := make([]node.Answer, len(s.Places))
	for begin := clock.Quick(s.Clock).Mono; ; {
		again, err := s.AskOf(ctx, s.Places, nodes, callFor)
		if err != nil {
			return nil, err
		}
		var slow []int
		for _, i := range nodes {
			if answers[i] = again[i]; diag.IsTimeout(again[i].Err) || errors.Is(again[i].Err, diag.ErrSilent) {
				slow = append(slow, i)
			}
		}
		if nodes = slow; len(slow) == 0 || clock.Quick(s.Clock).Mono-begin >= HandPatience {
			return answers, nil
		}
	}
}

// noKeys insists that no node holds a key of the prefix that could be a lock.
func (s *Set) noKeys(ctx context.Context) error {
	failed, err := s.Scan(ctx, Search{Glob: backend.GlobEscape(s.Prefix) + "*", Locks: true, Found: func(at *node.Voter, key string) error {
		return diag.Wrong("node "+at.Config().Name, "", fmt.Sprintf("has no seal but holds keys of the prefix %q (%.64q), so somebody may hold a lock there; "+
			"let them expire, or say that they are no locks of this library (InitForce, redlock init --force)", s.Prefix, key))
	}})
	if i := slices.IndexFunc(failed, func(why error) bool { return why != nil }); err == nil && i >= 0 {
		nodes, n := s.Failed(nil, s.Names[i], backend.Keys.String(), failed[i]), len(s.Voters)
		if errors.Is(failed[i], diag.ErrSilent) {
			return &unansweredError{"init", s.Missing("init", n, n-1, 1, nodes)}
		}
		return &unansweredError{"init", nodes.Errors[0]}
	}
	return err
}
