package scripts

import (
	"regexp"
	"slices"
	"strings"
	"sync"
)

// This file finds the command at which a script has failed. Many servers give only the script's hash and the line.

// raisingCall matches a call that ends its script if it is refused, which redis.pcall does not.
var raisingCall = regexp.MustCompile(`\bcall\('([A-Z]+)'`)

// linesByHash has the lines of every script, as a server gets them.
var linesByHash = sync.OnceValue(func() map[string][]string {
	lines := make(map[string][]string)
	for _, s := range All() {
		lines[s.SHA] = strings.Split(s.Source, "\n")
	}
	return lines
})

// CommandsAt returns the commands that can end the script with the hash sha at a line, which counts from 1. It returns nil
// for an unknown script or line.
func CommandsAt(sha string, line int) (commands []string) {
	lines := linesByHash()[sha]
	if line < 1 || line > len(lines) {
		return nil
	}

	for _, call := range raisingCall.FindAllStringSubmatch(lines[line-1], -1) {
		if !slices.Contains(commands, call[1]) {
			commands = append(commands, call[1])
		}
	}
	return commands
}
