package diag

import (
	"errors"
	"slices"
	"strings"
)

// Advice splits an error into what was found and what to do.
func Advice(err error, otherwise string) (what, do string) {
	if e, ok := errors.AsType[*Config](err); ok && e.What == "refused" {
		return "the server refused: " + e.Value, e.Rule
	}
	if e, ok := errors.AsType[*Slot](err); ok {
		what, do, _ = strings.Cut(e.What, "; ")
		return e.Err.Error() + " (" + what + ")", do
	}
	if e, ok := errors.AsType[*Hinted](err); ok {
		return strings.Replace(err.Error(), " ("+e.Do+")", "", 1), e.Do
	}
	text := strings.TrimPrefix(err.Error(), "redlock: ")
	if i := strings.LastIndex(text, "; "); i > 0 {
		return text[:i], text[i+2:]
	}
	return text, otherwise
}

// Server is what one of several servers did wrong that are one vote.
type Server struct {
	Addr string
	Err  error
}

// Causes are the errors of several servers that are one vote, each once, and what to do
// about them, which is one clause for Advice to find.
func Causes(all []Server) (what, do string) {
	var texts, rules []string
	addrsOf := make(map[string][]string)
	for _, s := range all {
		err := s.Err
		if IsTimeout(err) {
			err = ErrSilent
		}
		text, rule := Advice(err, "")
		if addrsOf[text] == nil {
			texts = append(texts, text)
		}
		addrsOf[text] = append(addrsOf[text], s.Addr)
		if rule = strings.ReplaceAll(rule, "; ", ": "); rule != "" && !slices.Contains(rules, rule) {
			rules = append(rules, rule)
		}
	}
	slices.Sort(texts) // they answered in any order, and the same trouble reads alike
	for i, text := range texts {
		slices.Sort(addrsOf[text])
		texts[i] = strings.Join(addrsOf[text], ", ") + ": " + text
	}
	return strings.Join(texts, "; "), strings.Join(rules, ", and ")
}
