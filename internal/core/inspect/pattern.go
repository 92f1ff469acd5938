package inspect

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/redlock-go/redlock/internal/core/diag"
)

// readPattern makes of a pattern what all keys begin with that fit it, and a test for names.
func readPattern(prefix, pattern string) (begins string, fits func(string) bool, err error) {
	if pattern == "" {
		pattern = "*"
	}
	var text strings.Builder
	text.WriteString(`(?s)\A`)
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
				begins += string(r)
			}
		}
		escaped = false
	}
	if prefix+begins == "" {
		return "", nil, diag.Wrong("pattern", strconv.Quote(pattern), "must say what the names begin with, as in invoice:*: without a key prefix every key of the server could be a lock")
	}
	return begins, regexp.MustCompile(text.String() + `\z`).MatchString, nil
}
