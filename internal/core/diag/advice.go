package diag

import (
	"cmp"
	"slices"
	"strings"

	"github.com/redlock-go/redlock/internal/core/errtype"
)

// Advice splits an error into a description of the problem and the advice on what to do. If the error has no advice,
// the argument otherwise is returned as do.
func Advice(err error, otherwise string) (what, do string) {
	if e, ok := errtype.As[*Config](err); ok && e.What == refused {
		return "the server refused: " + e.Value, e.Rule
	}
	if e, ok := errtype.As[*Slot](err); ok {
		what, do, _ = strings.Cut(e.What, "; ")
		return e.Err.Error() + " (" + what + ")", do
	}
	if e, ok := errtype.As[LookUp](err); ok {
		return strings.Replace(err.Error(), "; "+e.Do, "", 1), e.Do
	}
	if e, ok := errtype.As[*Hinted](err); ok {
		return strings.Replace(err.Error(), " ("+e.Do+")", "", 1), e.Do
	}

	// Other errors follow the convention "problem; advice".
	text := strings.TrimPrefix(err.Error(), "redlock: ")
	if i := strings.LastIndex(text, "; "); i > 0 {
		return text[:i], text[i+2:]
	}
	return text, otherwise
}

// Server is the error of one server among several that make up a vote, such as a sentinel or a Cluster member.
type Server struct {
	Addr string
	Err  error
}

// Causes summarizes the errors of the servers that make up one vote. what lists each cause once, with the addresses that
// had it. do joins the advice into one clause without semicolons, so that Advice can split it off again.
func Causes(all []Server) (what, do string) {
	var reports []Report
	var rules []string
	for _, s := range all {
		// A timeout's own text names the connection, and has no advice.
		err := s.Err
		if _, hinted := errtype.As[*Hinted](err); IsTimeout(err) && !hinted && !IsFromCallback(err) {
			err = ErrSilent
		}

		text, rule := Advice(err, "")
		text = strings.ReplaceAll(text, " "+s.Addr+":", ":") // the address precedes the text anyway
		reports = append(reports, Report{Of: s.Addr, Text: text})

		rule = strings.ReplaceAll(rule, "; ", ": ")
		if rule != "" && !slices.Contains(rules, rule) {
			rules = append(rules, rule)
		}
	}

	// Replies arrive in any order, but the same problem should give the same text.
	slices.SortFunc(reports, func(a, b Report) int { return cmp.Or(cmp.Compare(a.Text, b.Text), cmp.Compare(a.Of, b.Of)) })
	slices.Sort(rules)

	var texts []string
	for _, g := range GroupByCause(reports) {
		slices.Sort(g.Of)
		texts = append(texts, g.Names()+": "+g.Text)
	}
	return strings.Join(texts, "; "), strings.Join(rules, ", and ")
}
