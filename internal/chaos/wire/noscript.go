package wire

import "strings"

// withoutScriptMisses removes each EVALSHA that got NOSCRIPT and was then repeated at the same server: as EVAL, or after
// SCRIPT LOAD. One that the client gave up, or that a fault met, may explain a violation, and stays.
func withoutScriptMisses(lines []*Line) []*Line {
	type script struct {
		server int
		hash   string
	}
	type call struct {
		script
		key string
	}
	misses := make(map[call][]int) // indexes of the lines that nothing has repeated yet
	loadedAt := make(map[script]int)
	isRepeated := make(map[*Line]bool)

	for i, l := range lines {
		r := &l.first.request
		c := call{script{l.first.server, r.script}, r.key}
		switch {
		case r.script == "":
		case r.name == "SCRIPT":
			loadedAt[c.script] = i
		case l.reply.lacksScript:
			misses[c] = append(misses[c], i)
		default:
			hasText := !strings.HasPrefix(r.name, "EVALSHA")
			for _, miss := range misses[c] {
				isRepeated[lines[miss]] = hasText || loadedAt[c.script] > miss
			}
			delete(misses, c)
		}
	}

	return where(lines, func(l *Line) bool { return !isRepeated[l] || l.isDisturbed() })
}
