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

// scriptName matches the names that a script chooses on purpose: private and numbered ones. A 0 may be a mistaken O.
var scriptName = regexp.MustCompile(`^_|[1-9]`)

// Typo is a variable that nothing reads, and the one that it resembles.
type Typo struct{ Name, Meant string }

// Rule returns what is wrong with t.Name, and what to do.
func (t Typo) Rule() string {
	// A flag is negated with --no-, and a variable with its value. Renaming would turn the setting on.
	if strings.HasPrefix(strings.ToUpper(t.Name), envPrefix+"NO_") && !strings.HasPrefix(t.Meant, envPrefix+"NO") {
		return "is not read; is it meant for " + t.Meant + "=false? Replace or unset it"
	}
	return "is not read; is it meant for " + t.Meant + "? Rename or unset it"
}

// Misspelt returns the variables whose names are close to that of a password variable, or of one of the settings that the
// caller reads. The variables of unread settings are no typos. Other unknown REDLOCK_ variables are left alone too, since
// they may be those of a script or an image.
func (v Variables) Misspelt(read []string, unread ...string) (found []Typo) {
	ours := []string{NodePassword, NodePassword + InFile, SentinelPassword, SentinelPassword + InFile}
	for _, setting := range read {
		ours = append(ours, Name(setting))
	}

	for _, name := range slices.Sorted(maps.Keys(v)) {
		isKnown := slices.Contains(ours, name) || slices.ContainsFunc(unread, func(setting string) bool { return Name(setting) == name })
		if isKnown || v.isSetForUser(name) || scriptName.MatchString(name) {
			continue
		}

		upper := strings.ToUpper(name)
		similar := slices.DeleteFunc(slices.Clone(ours), func(our string) bool { return !resembles(upper, our) })
		if len(similar) > 0 {
			found = append(found, Typo{name, closestName(upper, similar)})
		}
	}
	return found
}

// isSetForUser reports whether redlock or Kubernetes has chosen the name of a variable.
func (v Variables) isSetForUser(name string) bool {
	isOfNodeFault := name == "REDLOCK_NODE" && v["REDLOCK_ACTION"] != "" // in the command of chaos --allow-node-faults
	return isOfNodeFault || slices.Contains(childVariables, name) || serviceLink.MatchString(name)
}

// letters returns a variable's name without separators.
var letters = strings.NewReplacer("_", "", "-", "", ".", "").Replace

// resembles reports whether name, which is in upper case, may be a typo for ours.
func resembles(name, ours string) bool {
	// An edit distance overrates letters or words in the wrong order.
	sorted := func(name string) []byte { return slices.Sorted(slices.Values([]byte(letters(name)))) }
	if slices.Equal(sorted(name), sorted(ours)) {
		return true
	}

	// A name with another beginning is more likely somebody else's.
	if !strings.HasPrefix(name, envPrefix) {
		return levenshtein.ComputeDistance(letters(name), letters(ours)) <= 1
	}

	// About one typo in four characters of the setting is allowed. Separators count, so that NODES_A is not NODES.
	return levenshtein.ComputeDistance(name, ours) <= (len(ours)-len(envPrefix)+1)/4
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
