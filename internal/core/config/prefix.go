package config

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
)

// Prefix is the setting whose variable is taken exactly as it is, or refused.
const Prefix = "prefix"

// PrefixError is a prefix from the environment that looks like an accident of a file or a template. Clients with
// different prefixes do not exclude each other, so to use it and to correct it are both guesses that can make a second
// holder.
type PrefixError struct {
	Value string
	Has   string // what looks wrong
}

func (e *PrefixError) Error() string {
	return fmt.Sprintf("%q has %s, so this client might hold a lock at the same time as clients with the intended prefix; correct the variable", e.Value, e.Has)
}

// IsUsable reports whether the flag and the option accept the prefix.
func (e *PrefixError) IsUsable() bool { return !strings.ContainsFunc(e.Value, unicode.IsControl) }

// prefixAccidents are what files and templates leave in a value. The first that matches is named.
var prefixAccidents = []struct {
	name    string
	pattern *regexp.Regexp
}{
	{"a line end", regexp.MustCompile(`[\r\n]|\\[rn]$`)},
	{"a comment", regexp.MustCompile(`^#([^{]|$)|[\s\pZ](#|;|//)`)},
	{"a blank at one end", regexp.MustCompile(`^[\s\pZ]|[\s\pZ]$`)},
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

// checkPrefix returns a *PrefixError if the value of the prefix's variable has leftovers.
func checkPrefix(value string) error {
	for _, l := range prefixAccidents {
		if l.pattern.MatchString(value) {
			return &PrefixError{value, l.name}
		}
	}
	return nil
}
