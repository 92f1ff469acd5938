package config

import (
	"regexp"
	"slices"
	"strings"
)

// What of an address can be nothing but an address.
var (
	plainHost = regexp.MustCompile(`^(\[[0-9a-fA-F:.]+\]|[0-9A-Za-z._-]+)(:[0-9]{1,5})?(/[0-9]{0,3})?$`)
	plainName = regexp.MustCompile(`^[0-9A-Za-z._-]+`)
	plainPath = regexp.MustCompile(`^/[0-9A-Za-z._/-]+$`)
)

// Redact shows of an address what cannot be a secret, also where it cannot
// be parsed: nothing before the last @ and nothing from ? or # on.
func Redact(s string) string {
	scheme, rest := splitScheme(s)
	kind, _ := kindOf(s)
	switch {
	case scheme == "":
	case kind != "", slices.Contains([]string{"redis", "rediss", "valkey", "valkeys", "unix"}, scheme):
		scheme += "://"
	default:
		scheme = "…://"
	}
	hidden := ""
	if i := strings.LastIndexByte(rest, '@'); i >= 0 {
		hidden, rest = "…@", rest[i+1:]
	}
	if i := strings.IndexAny(rest, "?#"); i >= 0 {
		rest = rest[:i]
	}
	switch {
	case plainHost.MatchString(rest), scheme == "unix://" && plainPath.MatchString(rest):
	case strings.Contains(rest, "="): // "password=secret", or the end of a key
		rest = "…"
	default: // ":secret" or "user:secret", where the host was forgotten
		rest = plainName.FindString(rest) + "…"
	}
	return scheme + hidden + rest
}
