package backend

import "strings"

// This file has the patterns of SCAN, for the code that searches a server's keys or filters keys that SCAN cannot see.

// PageKeys is about how many keys a server scans for one page of [Keys]. With two million keys, a page blocks Redis 7.0
// for 0.75 ms.
const PageKeys = 1000

var globEscapes = strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`, `]`, `\]`)

// GlobEscape returns a glob that matches only s.
func GlobEscape(s string) string { return globEscapes.Replace(s) }

// GlobMatches reports whether key matches glob, as in SCAN's MATCH. It supports *, \ and sets such as [abc].
func GlobMatches(glob, key string) bool {
	for ; glob != ""; key = key[1:] {
		// allowed has the bytes that the next element of the glob accepts.
		allowed, rest := glob[:1], glob[1:]
		switch {
		case allowed == "*":
			// The star takes one more byte until the rest matches. At the end of the glob it takes all.
			for ; rest != "" && !GlobMatches(rest, key); key = key[1:] {
				if key == "" {
					return false
				}
			}
			return true
		case allowed == "[":
			allowed, rest, _ = strings.Cut(rest, "]")
		case allowed == `\` && rest != "":
			allowed, rest = rest[:1], rest[1:]
		}

		if key == "" || strings.IndexByte(allowed, key[0]) < 0 {
			return false
		}
		glob = rest
	}
	return key == ""
}
