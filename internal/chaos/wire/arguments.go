package wire

import (
	"cmp"
	"maps"
	"slices"
)

// keptArguments is how many of the latest arguments are kept at least. At most twice as many are.
const keptArguments = 1000

// maxArgument is the length of the longest argument that is kept. A longer one is hardly a lock's key, and costs memory.
const maxArgument = 1024

// arguments are the distinct words that a client has sent to a server. Package chaos finds a lock's keys among them.
type arguments struct {
	lastUse map[string]int
	uses    int
}

func (a *arguments) add(words []string) {
	for _, word := range words {
		if len(word) > maxArgument {
			continue
		}
		a.uses++
		a.lastUse[word] = a.uses
	}

	// Trimming needs a sort, so it waits until the map has doubled.
	if len(a.lastUse) <= 2*keptArguments {
		return
	}

	all := a.list()
	for _, word := range all[:len(all)-keptArguments] {
		delete(a.lastUse, word)
	}
}

func (a *arguments) list() []string {
	return slices.SortedFunc(maps.Keys(a.lastUse), func(x, y string) int { return cmp.Compare(a.lastUse[x], a.lastUse[y]) })
}

// Arguments returns the latest distinct arguments that a client has sent to a server, oldest first, whether they arrived
// or not. They are uncut and may be passwords, so they are not for printing.
func (r *Recorder) Arguments(client string, server int) []string {
	if r == nil {
		return nil
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if a := r.arguments[route{client, server}]; a != nil {
		return a.list()
	}
	return nil
}
