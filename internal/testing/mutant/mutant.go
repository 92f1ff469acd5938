package mutant

import (
	"strings"
	"sync"
	"sync/atomic"
)

// Mutant names a guard by what happens without it.
type Mutant string

// None stands for the library with all its guards.
const None Mutant = ""

// IsRace reports whether the mutant opens a race between goroutines.
func (m Mutant) IsRace() bool { return strings.HasPrefix(string(m), "Race") }

var (
	off     atomic.Pointer[Mutant] // the guard that is off; nil before the first Turn
	reached sync.Map               // has each Site that has run while its guard was off
)

// Turn turns a guard off in the whole program, and all others on.
func Turn(m Mutant) { off.Store(&m) }

// Guarded calls f with all guards on.
func Guarded(f func()) {
	was := off.Swap(nil)
	defer off.Store(was)
	f()
}

// Off reports whether a guard is off.
func Off(m Mutant) bool {
	now := off.Load()
	return now != nil && *now == m
}

// Site is a place where a mutant changes the source.
type Site struct {
	Mutant Mutant
	Place  string // file and line
}

// IsReached reports whether the site has run while its guard was off. A case that passes without that says nothing
// about the guard.
func (s Site) IsReached() bool {
	_, ok := reached.Load(s)
	return ok
}

// Reach is what a switch calls. It reports whether the guard is off, and if so records the site.
func Reach(m Mutant, place string) bool {
	if !Off(m) {
		return false
	}
	if site := (Site{m, place}); !site.IsReached() {
		reached.Store(site, true)
	}
	return true
}

// Pick is the switch of an expression.
func Pick[T any](isOff bool, guarded, mutated T) T {
	if isOff {
		return mutated
	}
	return guarded
}

// switched is set by the flag Switch.
var switched string

// Switch are the linker's flags for a program that is built with Overlay.
const Switch = "-X github.com/redlock-go/redlock/internal/testing/mutant.switched=yes"

// Switched says whether this program has the switches.
func Switched() bool { return switched != "" }
