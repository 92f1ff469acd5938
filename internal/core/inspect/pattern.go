package inspect

import (
	"strconv"
	"unicode/utf8"

	"github.com/redlock-go/redlock/internal/core/diag"
)

// namePattern is a parsed pattern for lock names, by which Names, Busy and Jobs select. * matches any text, ? matches
// one character, and a backslash escapes. It is no regular expression, since those match only UTF-8.
type namePattern struct {
	start string // the text that every matching name starts with
	exact bool   // the pattern has no wildcard, so start is the only match
	parts []int  // each is a byte, anyText or anyCharacter
}

// The wildcards among the parts of a pattern.
const (
	anyText      = -1
	anyCharacter = -2 // a byte that is not UTF-8 counts as a character
)

// readPattern parses a pattern for the names under a key prefix. The empty pattern means *.
func readPattern(prefix, pattern string) (namePattern, error) {
	if pattern == "" {
		pattern = "*"
	}

	var parts []int
	var start []byte
	escaped := false
	for _, b := range []byte(pattern) {
		switch {
		case !escaped && b == '\\':
			escaped = true
			continue
		case !escaped && b == '*':
			parts = append(parts, anyText)
		case !escaped && b == '?':
			parts = append(parts, anyCharacter)
		default:
			if len(start) == len(parts) { // no wildcard so far
				start = append(start, b)
			}
			parts = append(parts, int(b))
		}
		escaped = false
	}

	if prefix == "" && len(start) == 0 {
		return namePattern{}, diag.Wrong("pattern", strconv.Quote(pattern), "must say what the names begin with, as in invoice:*: without a key prefix every key of the server could be a lock")
	}
	return namePattern{start: string(start), exact: len(start) == len(parts), parts: parts}, nil
}

// matches reports whether the pattern matches all of name.
func (p namePattern) matches(name string) bool {
	// After a mismatch the last * takes one more character. An earlier one never needs to, which bounds the work.
	var afterStar []int // the parts after the last *
	var untaken string  // the rest of the name after the text that this * has taken

	for parts := p.parts; len(parts) > 0 || name != ""; {
		bothGoOn := len(parts) > 0 && name != ""
		switch {
		case len(parts) > 0 && parts[0] == anyText:
			parts = parts[1:]
			afterStar = parts
			untaken = name
		case bothGoOn && parts[0] == anyCharacter:
			parts = parts[1:]
			name = afterCharacter(name)
		case bothGoOn && parts[0] == int(name[0]):
			parts = parts[1:]
			name = name[1:]
		case untaken != "":
			untaken = afterCharacter(untaken)
			parts = afterStar
			name = untaken
		default:
			return false
		}
	}
	return true
}

// afterCharacter returns s without its first character.
func afterCharacter(s string) string {
	_, size := utf8.DecodeRuneInString(s)
	return s[size:]
}
