package backend

import "strings"

// PageKeys is about how many keys a server scans for one page of [Keys]. With two million keys, a page blocks Redis 7.0
// for 0.75 ms.
const PageKeys = 1000

var globEscapes = strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`, `]`, `\]`)

// GlobEscape returns a glob that matches only s.
func GlobEscape(s string) string { return globEscapes.Replace(s) }

// GlobMatches reports whether key matches glob, as in SCAN's MATCH. It supports *, \ and sets such as [abc].
func GlobMatches(glob, key string) bool {
	for ; glob != ""; key = key[1:] {
		allowed, rest := glob[:1], glob[1:]
		switch {
		case allowed == "*":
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
