package seal

import (
	"encoding/json"
	"slices"
	"strings"
)

// This file is the record of a change of the nodes, which stands beside the seal. Older clients parse the seal, so its
// text has no room for it.

const changeFormat = "x1|"

// Phase says how far a change has come on a node.
type Phase string

// The phases.
const (
	Closed    Phase = "closed"    // the node grants nothing, but other nodes of the lists in Open may
	Committed Phase = "committed" // all lists were closed, and To may have been opened
	Done      Phase = "done"      // To was opened on all its nodes, and clients may have it
	ByHand    Phase = "by hand"   // the node was retired alone, and no list was opened
)

// List is a list of nodes.
type List struct {
	N     int      `json:"n"`
	Nodes []string `json:"nodes"` // the addresses, as far as they are known
}

// Has reports whether a list has the size of another one, and all its addresses.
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
	Run   string   `json:"run"` // of one command, so that no two write the same record
	Phase Phase    `json:"phase"`
	Names []string `json:"names"` // by which the lists know this node
	From  List     `json:"from"`  // the old list; without addresses where a Reseal adds nodes
	To    List     `json:"to"`
	Open  []List   `json:"open,omitempty"` // of a closed node: the lists that may still grant, or be opened
	Was   string   `json:"was,omitempty"`  // a seal of the old list
	Seal  string   `json:"seal"`           // beside which the record was written
}

// Text is the record as it stands on a node.
func (c *Change) Text() string {
	data, _ := json.Marshal(c) //nolint:errchkjson // strings and numbers: it cannot fail
	return changeFormat + string(data)
}

// ParseChange reads the record beside a seal. It returns nil if there is none, or if it is that of another seal: older
// versions write seals without. Clients write a seal in force anew, with another time or replication id, so there the
// record holds for as long as the settings do.
func ParseChange(text, seal string) *Change {
	data, ok := strings.CutPrefix(text, changeFormat)
	c := &Change{}
	if !ok || json.Unmarshal([]byte(data), c) != nil {
		return nil
	}
	beside, _ := Parse(c.Seal)
	if current, ok := Parse(seal); !ok || c.Seal != seal && (!current.IsInForce() || current.Spec != beside.Spec) {
		return nil
	}
	return c
}
