package backend

import "strings"

// PageKeys is about how many keys a server looks at for one page of [Keys]. That takes Redis 7.0 three quarters of a
// millisecond among two million keys, in which it serves nobody else.
const PageKeys = 1000

var globEscapes = strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`, `]`, `\]`)

// GlobEscape returns the glob that matches s alone.
func GlobEscape(s string) string { return globEscapes.Replace(s) }

// GlobMatches reports whether a key matches a glob, as SCAN's MATCH has it. It knows *, \ and sets such as [abc].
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
