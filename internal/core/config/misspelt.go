package config

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/agnivade/levenshtein"
)

// This file finds typos in the names of variables. A misspelt setting would otherwise be ignored without a warning.

// childVariables are the variables that redlock run and redlock elect set for their child process.
var childVariables = []string{"REDLOCK_NAME", "REDLOCK_FENCE", "REDLOCK_UNTIL", Kept}

// Misspelt returns a message for each variable whose name is close to that of a setting or a password variable. Other
// unknown REDLOCK_ variables are ignored, since they may not be meant for us: Kubernetes sets REDLOCK_PORT if a Service
// is named redlock.
func (v Variables) Misspelt(settings []string) (found []string) {
	known := map[string]bool{NodePassword: true, NodePassword + InFile: true, SentinelPassword: true, SentinelPassword + InFile: true}
	for _, setting := range settings {
		known[Name(setting)] = true
	}

	for _, name := range slices.Sorted(maps.Keys(v)) {
		upper := strings.ToUpper(name)
		if !strings.HasPrefix(upper, envPrefix) || known[name] || slices.Contains(childVariables, name) {
			continue
		}

		// One typo in three letters is allowed. The prefix does not count, since every name has it.
		ours := closestName(upper, slices.Sorted(maps.Keys(known)))
		maxTypos := (len(ours) - len(envPrefix)) / 3
		if levenshtein.ComputeDistance(upper, ours) <= maxTypos {
			found = append(found, fmt.Sprintf("%s is not read; is it meant for %s?", name, ours))
		}
	}
	return found
}

// closestName returns the element of names with the smallest edit distance from to. Ties go to the longest common
// prefix, because typos are rare in the first letter.
func closestName(to string, names []string) string {
	return slices.MinFunc(names, func(a, b string) int {
		return cmp.Or(levenshtein.ComputeDistance(to, a)-levenshtein.ComputeDistance(to, b), commonPrefixLen(to, b)-commonPrefixLen(to, a))
	})
}

// commonPrefixLen returns the length of the common prefix of a and b.
func commonPrefixLen(a, b string) (n int) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}
