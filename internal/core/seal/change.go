package seal

import (
	"encoding/json"
	"slices"
	"strings"
)

// This file defines the record of a change (a Reseal, a Reconfigure or its undo, or a Retire), by which package change
// resumes an interrupted command and detects a concurrent one. The record has a key of its own, because every client
// parses the seal, whose format cannot be extended.

const changeFormat = "x1|"

// Phase is the progress of a change on one node.
type Phase string

// The phases.
const (
	Closed    Phase = "closed"    // the node grants no locks, but other nodes of the lists in Change.Open may
	Committed Phase = "committed" // all lists were closed, and Change.To may have been opened
	Done      Phase = "done"      // Change.To was opened on all its nodes, and clients may be using it
	ByHand    Phase = "by hand"   // only this node was retired, and no list was opened
)

// List is a list of nodes.
type List struct {
	N     int      `json:"n"`
	Nodes []string `json:"nodes"` // the addresses, as far as they are known
}

// Has reports whether l has the same size as other, and contains all of other's addresses.
func (l List) Has(other List) bool {
	return l.N == other.N && !slices.ContainsFunc(other.Nodes, func(n string) bool { return !slices.Contains(l.Nodes, n) })
}

// Equals reports whether two lists have the same addresses, in whatever order.
func (l List) Equals(other List) bool { return l.Has(other) && other.Has(l) }

func (l List) String() string {
	return strings.NewReplacer("tcp ", "", "unix ", "").Replace(strings.Join(l.Nodes, ","))
}

// Change is the record of a change on one node.
type Change struct {
	Run   string   `json:"run"` // identifies one run of a command, so that no two runs write the same record
	Phase Phase    `json:"phase"`
	Names []string `json:"names"` // the names of this node in the lists
	From  List     `json:"from"`  // the old list; without addresses if a Reseal adds nodes
	To    List     `json:"to"`
	Open  []List   `json:"open,omitempty"` // for a closed node: the lists that may still grant locks, or be opened
	Was   string   `json:"was,omitempty"`  // a seal of the old list
	Seal  string   `json:"seal"`           // the seal with which the record was written
}

// Text returns the record as it is stored on a node.
func (c *Change) Text() string {
	data, _ := json.Marshal(c) //nolint:errchkjson // strings and numbers: it cannot fail
	return changeFormat + string(data)
}

// ParseChange parses the record text from a node with the given seal. It returns nil if there is no valid record, or if
// the record belongs to another seal, as in data of 0.2, whose seals come without one. Clients
// rewrite a seal that is in force with a new time or replication ID, so for such a seal only the Spec must match.
func ParseChange(text, seal string) *Change {
	data, ok := strings.CutPrefix(text, changeFormat)
	c := &Change{}
	if !ok || json.Unmarshal([]byte(data), c) != nil {
		return nil
	}

	writtenWith, _ := Parse(c.Seal)
	current, ok := Parse(seal)
	sameSettings := current.IsInForce() && current.Spec == writtenWith.Spec
	belongs := c.Seal == seal || sameSettings
	if !ok || !belongs {
		return nil
	}
	return c
}
