package config

import (
	"regexp"
	"slices"
	"strings"
)

// These patterns match the parts of an address that are safe to show.
var (
	plainHost = regexp.MustCompile(`^(\[[0-9a-fA-F:.]+\]|[0-9A-Za-z._-]+)(:[0-9]{1,5})?(/[0-9]{0,3})?$`)
	plainName = regexp.MustCompile(`^[0-9A-Za-z._-]+`)
	plainPath = regexp.MustCompile(`^/[0-9A-Za-z._/-]+$`)
)

// Redact returns the parts of an address that cannot be secret, even if it is malformed, for the errors of ParseNodes.
// It hides everything between the scheme and the last @, and everything from ? or # on.
func Redact(s string) string {
	// In another program's format, such as a command line of redis-cli, the password may be anywhere.
	if foreignAdvice(s) != "" {
		return "…"
	}

	// An unknown scheme is hidden, since the text before a :// may be part of a password.
	scheme, rest := splitScheme(s)
	kind, _ := kindOf(s)
	switch {
	case scheme == "":
	case kind != "", scheme == "unix", slices.Contains(serverSchemes, scheme):
		scheme += "://"
	default:
		scheme = "…://"
	}

	hidden := ""
	if i := strings.LastIndexByte(rest, '@'); i >= 0 {
		if strings.Contains(rest[:i], "?") { // the @ may be inside a parameter's password
			return scheme + "…"
		}
		hidden = "…@"
		rest = rest[i+1:]
	}
	if i := strings.IndexAny(rest, "?#"); i >= 0 {
		rest = rest[:i]
	}

	// The rest is shown whole only if it looks like a host or a socket's path.
	switch {
	case plainHost.MatchString(rest), scheme == "unix://" && plainPath.MatchString(rest):
	case strings.Contains(rest, "="): // "password=secret", or the end of a key
		rest = "…"
	default: // ":secret" or "user:secret", with the host left out
		rest = plainName.FindString(rest) + "…"
	}
	return scheme + hidden + rest
}
