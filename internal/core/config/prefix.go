package config

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/errtype"
)

// This file checks the prefix of the locks' keys. A client with a slightly wrong prefix would work without any error,
// but on other keys than the rest. The seal, a key that records a deployment's settings, shows that a prefix is in use.

// Prefix is the name of the key prefix setting. Its variable is never trimmed: it is either used exactly or rejected.
const Prefix = "prefix"

// DefaultPrefix is the key prefix of a client that sets none.
const DefaultPrefix = "lock:"

// PrefixRule says what [IsValidPrefix] requires.
const PrefixRule = "must be at most 128 bytes of UTF-8 without control characters"

// IsValidPrefix reports whether a Locker takes the key prefix.
func IsValidPrefix(prefix string) bool {
	return len(prefix) <= 128 && diag.IsText(prefix)
}

// HasEmptyPrefix reports whether the prefix's variable is set to nothing. The command of 0.1 read that as the prefix "",
// and later releases as [DefaultPrefix].
func (v Variables) HasEmptyPrefix() bool {
	value, set := v[Name(Prefix)]
	return set && value == ""
}

// OddPrefix returns the error of a prefix that is valid but looks like an accident, and otherwise nil. The caller then
// asks the nodes, and accepts the prefix only if they are sealed for it.
func (v Variables) OddPrefix() *PrefixError {
	_, err := v.Value(Prefix)
	if odd, ok := errtype.As[*PrefixError](err); ok && odd.IsUsable() {
		return odd
	}
	return nil
}

// PrefixError reports a prefix from the environment that looks like an accident of an env file or a template. Clients
// with different prefixes do not exclude each other, so both using the value and correcting it would be guesses that
// could give a lock two holders.
type PrefixError struct {
	Value string
	Has   string // describes the suspicious part
}

func (e *PrefixError) Error() string {
	return fmt.Sprintf("%q has %s, so this client might hold a lock at the same time as clients with the intended prefix; correct the variable", e.Value, e.Has)
}

// IsUsable reports whether the prefix has no control characters, which --prefix and WithKeyPrefix refuse too. Only then
// can a deployment be using it.
func (e *PrefixError) IsUsable() bool { return !strings.ContainsFunc(e.Value, unicode.IsControl) }

// IsQuoted reports whether quotes enclose the prefix. FromEnv refuses such a prefix without asking the nodes.
func (e *PrefixError) IsQuoted() bool { return isQuoted(e.Value) }

// prefixAccidents are the traces that env files and templates leave in a value. The first match is reported.
var prefixAccidents = []struct {
	name    string
	pattern *regexp.Regexp
}{
	{"a line break", regexp.MustCompile(`[\r\n]|\\[rn]$`)},
	{"a comment", regexp.MustCompile(`^#([^{]|$)|[\s\pZ](#|;|//)`)},
	{"leading or trailing white space", regexp.MustCompile(`^[\s\pZ]|[\s\pZ]$`)},
	{"an invisible character", regexp.MustCompile(`[\x{feff}\x{200b}\x{2060}]|ï»¿|^\p{Cf}|\p{Cf}$`)},
	{"a placeholder that was not filled in", regexp.MustCompile(strings.Join([]string{
		`\$[{(A-Za-z_]`,                                             // shells, Compose, Kubernetes, make
		`\{\{|\{%|\{\}|[#%]\{|<%|\(\(`,                              // Go, Jinja, Python, Ruby, Puppet, ERB, Concourse
		`%[(!g-zG-Z]|%d([^0-9a-fA-F]|$)`,                            // printf and systemd, but not percent-encoding
		`%[A-Z_]{3,}%|@[A-Z_]{3,}@|__[A-Z][A-Z_]+__|<[^<>]+>`,       // Windows, autoconf, sed; <no value>, <nil>, <your prefix>
		`(^|:)(undefined|null|nil|None)(:|$)|^~$|\[object Object\]`, // a missing value, as languages print it
	}, "|"))},
	{"quotes", regexp.MustCompile("[\"`“”„]|^['‘’]|['‘’]$|'.*'")},
	{"a piece of the file's syntax", regexp.MustCompile(`^=|:[,;]$|` + envPrefix + `[A-Z_]+=`)},
}

// checkPrefix returns a *PrefixError if value matches one of prefixAccidents.
func checkPrefix(value string) error {
	for _, l := range prefixAccidents {
		if l.pattern.MatchString(value) {
			return &PrefixError{value, l.name}
		}
	}
	return nil
}
