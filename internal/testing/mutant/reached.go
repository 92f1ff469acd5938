package mutant

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
)

// This file tells which switches have run while their guard was off. A case that passes without reaching
// its switch says nothing about the library.

var switchCall = regexp.MustCompile(`mutant\.Off\(mutant\.(\w+)\)`)

// numberSwitches turns each call of Off in a diff into one of OffAt. It returns the new diff, and the switches
// in the order of their numbers.
func numberSwitches(diff string) (numbered string, sites []string) {
	var out strings.Builder
	var file string
	for line := range strings.Lines(diff) {
		if name, ok := strings.CutPrefix(line, "--- "); ok {
			file = strings.TrimSpace(name)
		}
		out.WriteString(switchCall.ReplaceAllStringFunc(line, func(call string) string {
			name := switchCall.FindStringSubmatch(call)[1]
			sites = append(sites, fmt.Sprintf("%s in %s: %s", name, file, strings.TrimSpace(line[1:])))
			return fmt.Sprintf("mutant.OffAt(mutant.%s, %d)", name, len(sites)-1)
		}))
	}
	return out.String(), sites
}

// reached has the numbers of the switches that have run while their guard was off.
var reached sync.Map

// OffAt is Off for the switch with the given number, and records that the switch was reached.
func OffAt(m Mutant, site int) bool {
	if !Off(m) {
		return false
	}
	if _, ok := reached.Load(site); !ok {
		reached.Store(site, true)
	}
	return true
}

// Unreached returns the switches of the library that have never run while their guard was off. It omits the
// races, which run in another program.
func Unreached() (unreached []string) {
	_, sites := numberSwitches(switches)
	for i, site := range sites {
		if _, ok := reached.Load(i); !ok && !strings.HasPrefix(site, "Race") {
			unreached = append(unreached, site)
		}
	}
	return unreached
}
