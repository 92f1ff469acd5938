package inspect

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/redlock-go/redlock/internal/core/diag"
)

// namePattern is a parsed pattern for lock names.
type namePattern struct {
	start   string // the text that every matching name starts with
	exact   bool   // the pattern has no wildcard, so start is the only match
	matches func(name string) bool
}

// readPattern parses a pattern for the names under a key prefix.
func readPattern(prefix, pattern string) (namePattern, error) {
	if pattern == "" {
		pattern = "*"
	}
	var text strings.Builder
	text.WriteString(`(?s)\A`)
	var plain strings.Builder // the text before the first wildcard
	literal, escaped := true, false
	for _, r := range pattern {
		switch {
		case !escaped && r == '\\':
			escaped = true
			continue
		case !escaped && r == '*':
			literal = false
			text.WriteString(".*")
		case !escaped && r == '?':
			literal = false
			text.WriteString(".")
		default:
			text.WriteString(regexp.QuoteMeta(string(r)))
			if literal {
				plain.WriteRune(r)
			}
		}
		escaped = false
	}
	start := plain.String()
	if prefix+start == "" {
		return namePattern{}, diag.Wrong("pattern", strconv.Quote(pattern), "must say what the names begin with, as in invoice:*: without a key prefix every key of the server could be a lock")
	}
	return namePattern{start, literal, regexp.MustCompile(text.String() + `\z`).MatchString}, nil
}
