package inspect

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/redlock-go/redlock/internal/core/diag"
)

// wanted is the names that fit a pattern.
type wanted struct {
	begins string // what all of them begin with
	exact  bool   // begins is the only one
	fits   func(name string) bool
}

// readPattern reads a pattern for the names under a key prefix.
func readPattern(prefix, pattern string) (wanted, error) {
	if pattern == "" {
		pattern = "*"
	}
	var text strings.Builder
	text.WriteString(`(?s)\A`)
	var plain strings.Builder // what stands before the first wildcard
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
	begins := plain.String()
	if prefix+begins == "" {
		return wanted{}, diag.Wrong("pattern", strconv.Quote(pattern), "must say what the names begin with, as in invoice:*: without a key prefix every key of the server could be a lock")
	}
	return wanted{begins, literal, regexp.MustCompile(text.String() + `\z`).MatchString}, nil
}
