package config

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/agnivade/levenshtein"
)

// This file finds typos in the names of variables. A misspelt setting would have no effect, so that a job might run on
// every host, or under another prefix.

// childVariables are the variables that redlock run and redlock elect set for their child process.
var childVariables = []string{"REDLOCK_NAME", "REDLOCK_FENCE", "REDLOCK_UNTIL", "REDLOCK_TICK", "REDLOCK_INHERITED", Kept}

// serviceLink matches the variables that Kubernetes sets for a Service, whose name may begin with redlock.
var serviceLink = regexp.MustCompile(`_(SERVICE_HOST|PORT(_.*)?)$`)

// Typo is a variable that nothing reads, and the one that it resembles.
type Typo struct{ Name, Meant string }

// Rule returns what is wrong with t.Name, and what to do.
func (t Typo) Rule() string {
	return "is not read; is it meant for " + t.Meant + "? Rename or unset it"
}

// Misspelt returns the variables whose names are close to that of a setting or a password variable. Other unknown
// REDLOCK_ variables are left alone, since they may be those of a script or an image.
func (v Variables) Misspelt(settings []string) (found []Typo) {
	known := []string{NodePassword, NodePassword + InFile, SentinelPassword, SentinelPassword + InFile}
	for _, setting := range settings {
		known = append(known, Name(setting))
	}

	for _, name := range slices.Sorted(maps.Keys(v)) {
		if slices.Contains(known, name) || v.isSetForUser(name) {
			continue
		}

		similar := slices.DeleteFunc(slices.Clone(known), func(ours string) bool { return !resembles(letters(name), letters(ours)) })
		if len(similar) > 0 {
			found = append(found, Typo{name, closestName(strings.ToUpper(name), similar)})
		}
	}
	return found
}

// isSetForUser reports whether redlock or Kubernetes has chosen the name of a variable.
func (v Variables) isSetForUser(name string) bool {
	isOfNodeFault := name == "REDLOCK_NODE" && v["REDLOCK_ACTION"] != "" // in the command of chaos --allow-node-faults
	return isOfNodeFault || slices.Contains(childVariables, name) || serviceLink.MatchString(name)
}

// letters returns a variable's name in upper case, and without separators.
func letters(name string) string { return separators.Replace(strings.ToUpper(name)) }

var separators = strings.NewReplacer("_", "", "-", "", ".", "")

// maxTypos keeps the long names of different settings apart, such as STOP_TIMEOUT and NODE_TIMEOUT. FromEnv knows only one of them.
const maxTypos = 3

// resembles reports whether name may be a typo for ours. Both are results of letters.
func resembles(name, ours string) bool {
	// An edit distance overrates letters or words in the wrong order.
	if slices.Equal(slices.Sorted(slices.Values([]byte(name))), slices.Sorted(slices.Values([]byte(ours)))) {
		return true
	}

	// One typo in three letters of the setting is allowed. A name with another beginning is more likely somebody else's.
	allowed := 1
	if prefix := letters(envPrefix); strings.HasPrefix(name, prefix) {
		allowed = min((len(ours)-len(prefix))/3, maxTypos)
	}
	return levenshtein.ComputeDistance(name, ours) <= allowed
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
