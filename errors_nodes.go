package redlock

import (
	"slices"
	"strings"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/errtype"
)

// This file words the errors of several nodes as one line, which has each cause and each advice once.

// writeNodes appends the errors of the nodes, which may be nil, to an error message.
func writeNodes(b *strings.Builder, nodes *multierror.Error) {
	if errs := nodes.WrappedErrors(); len(errs) > 0 {
		b.WriteString("; ")
		b.WriteString(listErrors(errs))
	}
}

// listErrors lists each cause, after the nodes that have it.
func listErrors(errs []error) string {
	groups := diag.GroupByCause(reportsOf(errs))

	// Different causes may have the same advice, which only the first one keeps.
	for _, advice := range adviceIn(errs) {
		first := slices.IndexFunc(groups, func(g diag.Group) bool { return strings.HasSuffix(g.Text, advice) })
		for i := first + 1; i < len(groups); i++ {
			groups[i].Text = strings.TrimSuffix(groups[i].Text, advice)
		}
	}

	lines := make([]string, len(groups))
	for i, g := range groups {
		lines[i] = strings.TrimPrefix(g.Names()+": "+g.Text, ": ") // an error that is not a node's has no name
	}
	return strings.Join(lines, "; ")
}

// adviceIn returns the advice of the errors that have one apart from their cause, as it ends their texts.
func adviceIn(errs []error) (endings []string) {
	for _, err := range errs {
		if e, ok := errtype.As[*ConfigError](err); ok && e.Value != "" {
			endings = append(endings, ": "+e.Rule)
		}
		if e, ok := errtype.As[*diag.Quarantined](err); ok && e.Do != "" {
			endings = append(endings, "; "+e.Do)
		}
		if e, ok := errtype.As[diag.LookUp](err); ok {
			endings = append(endings, "; "+e.Do)
		}
		if e, ok := errtype.As[*diag.Hinted](err); ok {
			endings = append(endings, " ("+e.Do+")")
		}
	}
	return endings
}

// reportsOf returns the name and the text of each error.
func reportsOf(errs []error) []diag.Report {
	reports := make([]diag.Report, len(errs))
	for i, err := range errs {
		e, ok := errtype.As[*NodeError](err)
		if !ok {
			reports[i].Text = err.Error()
			continue
		}
		reports[i] = diag.Report{Of: e.Node, Text: e.Op + ": " + e.cause(errs)}
	}
	return reports
}

// cause returns the text of e.Err as an entry in the list of all.
func (e *NodeError) cause(all []error) string {
	if conf, ok := errtype.As[*ConfigError](e.Err); ok {
		return diag.Wrong(conf.What, conf.Value, conf.Rule).About(e.Node)
	}

	q, ok := errtype.As[*diag.Quarantined](e.Err)
	if !ok {
		return e.Err.Error()
	}

	// The quarantines that one event has caused end a moment apart. They share an entry, which has the range.
	shortest, longest := q.Left, q.Left
	for _, err := range all {
		if other, ok := errtype.As[*diag.Quarantined](err); ok && other.Why == q.Why {
			shortest = min(shortest, other.Left)
			longest = max(longest, other.Left)
		}
	}
	return strings.Replace(e.Err.Error(), q.Error(), q.Between(shortest, longest), 1)
}
