package config

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// childVariables are the variables that run and elect set for their command.
var childVariables = []string{"REDLOCK_NAME", "REDLOCK_FENCE", "REDLOCK_UNTIL", Kept}

// Misspelt finds variables that are nearly one of the settings' or a password's, and says which. Others may
// be anybody's: Kubernetes makes REDLOCK_PORT of a Service with our name.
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
		if ours := closestName(upper, slices.Sorted(maps.Keys(known))); editDistance(upper, ours) <= (len(ours)-len(envPrefix))/3 {
			found = append(found, fmt.Sprintf("%s is not read; is it meant for %s?", name, ours))
		}
	}
	return found
}

// closestName is the name that takes the fewest changes, and of several the one that begins alike for
// longest: few slips are in the first letter.
func closestName(to string, names []string) string {
	return slices.MinFunc(names, func(a, b string) int {
		return cmp.Or(editDistance(to, a)-editDistance(to, b), commonPrefixLen(to, b)-commonPrefixLen(to, a))
	})
}

// commonPrefixLen is how many letters two names have in common before they differ.
func commonPrefixLen(a, b string) (n int) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}

// editDistance is how many letters have to be put in, taken out or changed to make b of a.
func editDistance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		before := row[0] // what stood above and to the left
		row[0] = i + 1
		for j := range len(b) {
			change := before
			if a[i] != b[j] {
				change++
			}
			before = row[j+1]
			row[j+1] = min(change, before+1, row[j]+1)
		}
	}
	return row[len(b)]
}
