package nodeset

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file decides whether two clients of a deployment vote on different servers. Neither can tell from its own votes:
// both win their majorities, and the seal records only the number of nodes. So each client publishes its list on its
// nodes, and reads the lists of the others (listwatch.go). The code here does no I/O and reads no clock.

// The servers of a list must all answer within listsWindow, and the list must be written within another listsWindow. So
// two timestamps prove an order only if they are listsMinGap apart. Clients of all versions rely on both values, so
// they do not grow with the round trip, and nodes that are a second away are not compared.
const (
	listsWindow = time.Second
	listsMinGap = 3 * listsWindow
)

// listedNode is a node in a published list. Addresses cannot identify it: a server may have many, and one address may
// lead to a different server for each client. Two nodes are the same if they share an ID. Where replicas can be
// promoted, a node has its former master's ID as well as its own.
type listedNode struct {
	Name string   `json:"name"`
	IDs  []string `json:"ids"`
}

func (a listedNode) isSame(b listedNode) bool {
	return slices.ContainsFunc(a.IDs, func(id string) bool { return slices.Contains(b.IDs, id) })
}

// nodeList is a client's list as it is published. Nodes has only the nodes that answered.
type nodeList struct {
	N       int          `json:"n"`
	Version int          `json:"version,omitempty"` // see WithListVersion
	Nodes   []listedNode `json:"nodes"`
}

func (a *nodeList) has(b listedNode) bool { return slices.ContainsFunc(a.Nodes, b.isSame) }

// text returns the list in its stored form, without the timestamp that precedes it. The nodes are sorted, so their
// order does not affect the result.
func (a *nodeList) text() string {
	own := *a
	own.Nodes = slices.SortedFunc(slices.Values(a.Nodes), func(x, y listedNode) int { return slices.Compare(x.IDs, y.IDs) })
	text, _ := json.Marshal(own) //nolint:errchkjson // strings and numbers: it cannot fail
	return string(text)
}

// listUse is a list published on a node, and the period in which it was in use.
type listUse struct {
	nodeList
	text        string
	since, last int64 // first and last use, in ms of the node's TIME
}

// parseListUses parses the reply to a Lists call. It skips entries that are malformed or in another version's format.
func parseListUses(r *backend.Reply) (all []listUse) {
	for i := 0; i+1 < len(r.Values); i += 2 {
		// A member is the time of the first use, a space and the list. Its score, which follows, is the last use.
		since, text, _ := strings.Cut(r.Values[i], " ")
		s := listUse{text: text}
		var err1, err2 error
		s.since, err1 = strconv.ParseInt(since, 10, 64)
		s.last, err2 = strconv.ParseInt(r.Values[i+1], 10, 64)
		if err1 != nil || err2 != nil {
			continue
		}

		if err := json.Unmarshal([]byte(text), &s.nodeList); err == nil && len(s.Nodes) <= s.N {
			all = append(all, s)
		}
	}
	return all
}

// inUseSince returns, for each node of a, the earliest time at which any client is known to have voted on its server,
// or now. The server has run ever since, because a restart changes its IDs.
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

// findConflict looks for a list that differs from a, and was in use at the same time as a and at most recent ago.
// since[i] is the time from which node i of a counts. Two lists differ if together they name more than N servers. A
// properly replaced node is no conflict, because the old server had stopped before the new one started.
//
// It returns the most recently used such list, and the indexes of the nodes of a that it lacks. lacks is empty if there
// is no conflict.
func (a *nodeList) findConflict(all []listUse, since []int64, now int64, recent time.Duration) (other listUse, lacks []int) {
	for _, s := range all {
		// The seal already refuses a client with another size or version.
		sameSeal := s.N == a.N && s.Version == a.Version
		// A use in the future was recorded before the node's clock was set back.
		isRecent := s.last <= now && now-s.last <= recent.Milliseconds()
		if !sameSeal || !isRecent {
			continue
		}

		// A server is missing from s only if it was ours before the last use of s. Otherwise s may be our own list from
		// before a restart.
		var without []int
		for i, n := range a.Nodes {
			if !s.has(n) && since[i]+listsMinGap.Milliseconds() <= s.last {
				without = append(without, i)
			}
		}

		// A list omits the nodes that did not answer, so a missing server alone proves nothing.
		if len(s.Nodes)+len(without) > a.N && s.last > other.last {
			other = s
			lacks = without
		}
	}
	return other, lacks
}

// notAfter returns the lists that did not come into use after a. If a is not among all, those are all.
func (a *nodeList) notAfter(all []listUse) []listUse {
	text := a.text()
	own := slices.IndexFunc(all, func(s listUse) bool { return s.text == text })
	return slices.DeleteFunc(slices.Clone(all), func(s listUse) bool { return own >= 0 && s.since > all[own].since })
}

// extraNames returns the names of the nodes of other that are not in a, as the other client spells them.
func (a *nodeList) extraNames(other *nodeList) (names []string) {
	for _, n := range other.Nodes {
		if !a.has(n) {
			names = append(names, n.Name)
		}
	}
	return names
}

// names returns the names of the nodes with the given indexes.
func (a *nodeList) names(nodes []int) (names []string) {
	for _, i := range nodes {
		names = append(names, a.Nodes[i].Name)
	}
	return names
}
