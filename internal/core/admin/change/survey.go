package change

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// This file has the requests of commands that need an answer from every seal site.

// allSealSites returns all indexes of s.SealSites.
func allSealSites(s *nodeset.Set) []int {
	all := make([]int, len(s.SealSites))
	for i := range all {
		all[i] = i
	}
	return all
}

// survey sends a Hello, which also reads the seal and the change record, to every site that is not excused. It returns
// an error unless all of them answer and are usable. excused may be nil. An excused site has the zero Answer.
func survey(ctx context.Context, s *nodeset.Set, op string, excused func(site int) bool) ([]node.Answer, error) {
	nodes := allSealSites(s)
	if excused != nil {
		nodes = slices.DeleteFunc(nodes, excused)
	}
	answers, err := s.AskWithRetries(ctx, s.SealSites, nodes, timedOut, func(int) backend.Call { return aboutChange(s, backend.Hello) })
	if err != nil {
		return nil, err
	}

	var granted, failed int
	var all *multierror.Error
	var misconfigured []diag.Server
	reported := make([]bool, len(s.Voters)) // report one error per vote, which may have many buckets
	for _, i := range nodes {
		a := &answers[i]
		if a.Err == nil {
			a.Err = s.SealSites[i].HelloError(a.Reply)
		}
		if a.Err == nil {
			granted++
			continue
		}

		failed++
		if vote := s.SealSites[i].Config().Index; !reported[vote] {
			all = s.Failed(all, s.Deployment.Names[i], op, a.Err)
			reported[vote] = true
		}
		if _, ok := errtype.As[*diag.Config](a.Err); ok {
			misconfigured = append(misconfigured, diag.Server{Addr: s.Deployment.Names[i], Err: a.Err})
		}
	}

	// A wrong configuration takes precedence over silence, since trying again would not help.
	switch {
	case failed == 0:
		return answers, nil
	case misconfigured != nil:
		return answers, &diag.ConfigOfNodes{Conf: diag.KindOfAll(misconfigured).Wrong(op, "", "needs every node"), Nodes: all}
	}
	return answers, &unansweredError{op, s.Missing(op, len(s.SealSites), granted, failed, all)}
}

// unansweredError reports that a node did not answer a command that needs all nodes.
type unansweredError struct {
	op  string
	err error
}

func (e *unansweredError) Error() string {
	return fmt.Sprintf("redlock: %s needs every node to answer: %v", e.op, e.err)
}

func (e *unansweredError) Unwrap() error { return e.err }

// timedOut reports whether a call timed out. A refused connection is not a timeout.
func timedOut(a *node.Answer) bool { return diag.IsTimeout(a.Err) || errors.Is(a.Err, diag.ErrSilent) }
