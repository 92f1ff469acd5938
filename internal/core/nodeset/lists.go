package nodeset

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file judges whether two clients of a deployment vote on other servers. Neither
// notices by its own votes: both win their majorities, and the seal knows only how many nodes
// there are. So each says on its nodes what its list is, and reads what others said
// (listwatch.go). It is a state machine without connection or clock.

// listsApart is how far two sightings must be apart to tell which was first: the servers of
// a list answered within listsWindow of each other, and it was written as long after that.
// Clients of all versions rely on both, so they do not grow with the round trip: nodes that are a second away are not compared.
const (
	listsWindow = time.Second
	listsMinGap = 3 * listsWindow
)

// listed is a node as a client sees it. Addresses prove nothing: one server has many, and one
// address may lead to another server for everybody. Two are the same if they have an id in
// common: where replicas are promoted, one bears its old master's beside its own.
type listedNode struct {
	Name string   `json:"name"`
	IDs  []string `json:"ids"`
}

func (a listedNode) isSame(b listedNode) bool {
	return slices.ContainsFunc(a.IDs, func(id string) bool { return slices.Contains(b.IDs, id) })
}

// nodeList is a client's list of nodes, those that answer.
type nodeList struct {
	N       int          `json:"n"`
	Version int          `json:"version,omitempty"` // see WithListVersion
	Nodes   []listedNode `json:"nodes"`
}

func (a *nodeList) has(b listedNode) bool { return slices.ContainsFunc(a.Nodes, b.isSame) }

// text is the list as it stands on a node, behind since when it does. The order does not matter.
func (a *nodeList) text() string {
	own := *a
	own.Nodes = slices.SortedFunc(slices.Values(a.Nodes), func(x, y listedNode) int { return slices.Compare(x.IDs, y.IDs) })
	text, _ := json.Marshal(own) //nolint:errchkjson // strings and numbers: it cannot fail
	return string(text)
}

// sighting is a list that was in use on a node.
type listUse struct {
	nodeList
	text        string
	since, last int64 // ms of the node's TIME
}

// sightings reads what stands on a node. What another version wrote there, or nobody of
// ours, is left out.
func parseListUses(r *backend.Reply) (all []listUse) {
	for i := 0; i+1 < len(r.Values); i += 2 {
		since, text, _ := strings.Cut(r.Values[i], " ")
		s := listUse{text: text}
		var err1, err2 error
		s.since, err1 = strconv.ParseInt(since, 10, 64)
		s.last, err2 = strconv.ParseInt(r.Values[i+1], 10, 64)
		if err1 == nil && err2 == nil && json.Unmarshal([]byte(text), &s.nodeList) == nil && len(s.Nodes) <= s.N {
			all = append(all, s)
		}
	}
	return all
}

// voted is since when each of our servers is known to be voted on, by whomever: it did so
// all the time, since one that restarts has other ids.
func (a *nodeList) inUseSince(all []listUse, now int64) []int64 {
	since := make([]int64, len(a.Nodes))
	for i, n := range a.Nodes {
		since[i] = now
		for _, s := range all {
			if s.has(n) {
				since[i] = min(since[i], s.since)
			}
		}
	}
	return since
}

// clash finds a list that was in use less than recent ago, at a moment at which ours was,
// too: since says from when on each of our nodes counts. Together they name more servers than
// a list has nodes, so they differ. A node that was replaced by the book is not taken for
// that: the old one had ended when the new one began. Of those of ours that the other
// list lacks the places are returned, none where there is no such list.
func (a *nodeList) findConflict(all []listUse, since []int64, now int64, recent time.Duration) (other listUse, lacks []int) {
	for _, s := range all {
		if s.N != a.N || s.Version != a.Version || s.last > now || now-s.last > recent.Milliseconds() {
			continue
		}
		var without []int
		for i, n := range a.Nodes {
			if !s.has(n) && since[i]+listsMinGap.Milliseconds() <= s.last {
				without = append(without, i)
			}
		}
		if len(s.Nodes)+len(without) > a.N && s.last > other.last {
			other, lacks = s, without
		}
	}
	return other, lacks
}

// instead names the nodes of another list that are not in ours, as that client names them.
func (a *nodeList) extraNames(other *nodeList) (names []string) {
	for _, n := range other.Nodes {
		if !a.has(n) {
			names = append(names, n.Name)
		}
	}
	return names
}

// names are those of some of its nodes.
func (a *nodeList) names(nodes []int) (names []string) {
	for _, i := range nodes {
		names = append(names, a.Nodes[i].Name)
	}
	return names
}
