package scripts

import (
	"regexp"
	"slices"
	"strings"
)

// This file finds the command at which a script has failed. Many servers give only the line.

// raisingCall matches a call that ends its script if it is refused, which redis.pcall does not.
var raisingCall = regexp.MustCompile(`\bcall\('([A-Z]+)'`)

// CommandsAt returns the commands that can end the script at a line, which counts from 1. It returns nil for a line that
// the script does not have.
func (s *Script) CommandsAt(line int) (commands []string) {
	lines := strings.Split(s.Source, "\n")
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
