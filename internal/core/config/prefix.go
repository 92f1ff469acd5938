package config

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file checks the prefix of the locks' keys. A client with a slightly wrong prefix would work without any error,
// but on other keys than the rest.

// Prefix is the name of the key prefix setting. Its variable is never trimmed: it is either used exactly or rejected.
const Prefix = "prefix"

// DefaultPrefix is the key prefix of a client that sets none.
const DefaultPrefix = "lock:"

const maxPrefix = 128

// PrefixRule says what [IsValidPrefix] requires.
const PrefixRule = "must be at most 128 bytes of UTF-8 without control characters"

// IsValidPrefix reports whether a Locker takes the key prefix.
func IsValidPrefix(prefix string) bool {
	return len(prefix) <= maxPrefix && diag.IsText(prefix)
}

// PrefixError reports a prefix from the environment that is empty, or looks like an accident of an env file or a template.
// Clients with different prefixes do not exclude each other, so both using the value and replacing it would be guesses
// that could give a lock two holders.
type PrefixError struct {
	Value string
	Has   string // describes the suspicious part of a value that is not empty
}

func (e *PrefixError) Error() string {
	const risk = "so this client might hold a lock at the same time as clients with the intended prefix"
	if e.Value == "" {
		return fmt.Sprintf("is set but empty, %s; unset the variable for the default prefix %q", risk, DefaultPrefix)
	}

	shown := strconv.Quote(e.Value)
	if len(e.Value) > maxPrefix || e.mayHaveSecret() {
		shown = "its value"
	}
	return fmt.Sprintf("%s has %s, %s; correct the variable, or unset it for the default prefix %q", shown, e.Has, risk, DefaultPrefix)
}

// mayHaveSecret reports whether the value must not be printed. An env file that has lost a line break or a quote puts the
// next variable into it.
func (e *PrefixError) mayHaveSecret() bool {
	return assignment.MatchString(e.Value) || HasPassword(e.Value)
}

var assignment = regexp.MustCompile(`\w=`)

// WithAdvice returns e with the advice to give option, the flag or the Go option that sets Value as the prefix.
func (e *PrefixError) WithAdvice(option string) error {
	switch {
	case !IsValidPrefix(e.Value): // the option would refuse it too
		return e
	case e.mayHaveSecret():
		return e
	case e.Value == "":
		return fmt.Errorf("%w, or if the other clients use no prefix, give %s", e, option)
	}
	return fmt.Errorf("%w, or if the other clients use exactly this prefix, give %s", e, option)
}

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

// checkPrefix returns a *PrefixError if the value of a variable that is set is empty, or matches one of prefixAccidents.
func checkPrefix(value string) error {
	if value == "" {
		return &PrefixError{}
	}

	for _, l := range prefixAccidents {
		if l.pattern.MatchString(value) {
			return &PrefixError{value, l.name}
		}
	}
	return nil
}
