package inspect

import (
	"cmp"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file turns the nodes' queues into the one list of waiters that Locker.Inspect shows.

// Waiter describes the callers of one process that wait together for a lock.
type Waiter struct {
	Process      string
	Since        time.Time
	ID           string // the entry without its role: "process.n"
	Label        string
	Callers      int
	Shared, Fair bool
}

// String returns the ID and the label.
func (w Waiter) String() string {
	if w.Label == "" {
		return w.ID
	}
	return w.ID + " " + w.Label
}

// waiterOf parses a queue entry. An entry without an EntryInfo (its details for operators) counts as one caller. Its
// Number, by which the queue is sorted, then serves as its approximate time of arrival.
func waiterOf(entry backend.Waiter, infos map[string]backend.EntryInfo) Waiter {
	// An entry is "process.n", followed by a letter for its role. n tells the entries of one process apart, and is not
	// the entry's Number.
	who := strings.TrimPrefix(entry.Who, backend.ChannelPrefix)
	id := strings.TrimRightFunc(who, unicode.IsLetter)
	role := who[len(id):]

	w := Waiter{ID: id, Since: time.UnixMicro(entry.Number), Callers: 1}
	w.Process, _, _ = strings.Cut(id, ".")
	w.Shared = role == string(backend.RoleReader)
	w.Fair = role == string(backend.RoleFair)

	if info, ok := infos[entry.Who]; ok {
		w.Since = info.Since
		w.Label = info.Label
		w.Callers = info.Callers
	}
	return w
}

// readEntryInfos adds the EntryInfos of s to infos, keyed by entry.
func readEntryInfos(infos map[string]backend.EntryInfo, s *State) {
	for _, member := range s.EntryInfos {
		if info, ok := backend.ParseEntryInfo(member); ok {
			infos[info.Who] = info
		}
	}
}

// ReservedFor returns the waiter for which a node has reserved the lock, if any.
func ReservedFor(s *State) (w Waiter, reserved bool) {
	who, reserved := strings.CutPrefix(s.Value, backend.Reserved)
	if !reserved {
		return Waiter{}, false
	}

	infos := make(map[string]backend.EntryInfo)
	readEntryInfos(infos, s)
	return waiterOf(backend.Waiter{Who: who}, infos), true
}

// Waiters returns the entries that at least need nodes have, in queue order.
// A node lists only its first thousand entries; unlisted is how many more at least need nodes have.
func Waiters(states []*State, need int) (all []Waiter, unlisted int) {
	var beyond []int
	for _, s := range states {
		beyond = append(beyond, s.Unlisted)
	}
	slices.Sort(beyond)
	if len(beyond) >= need {
		unlisted = beyond[len(beyond)-need]
	}

	return queued(states, need), unlisted
}

// queued returns the entries that at least need nodes have, in queue order. The nodes disagree about the number of an
// entry that is being moved back, so each entry is sorted by the number at which a quorum would give it the turn.
func queued(states []*State, need int) (all []Waiter) {
	numbers := make(map[string][]int64)
	infos := make(map[string]backend.EntryInfo)
	for _, s := range states {
		for _, e := range s.Queue {
			numbers[e.Who] = append(numbers[e.Who], e.Number)
		}
		readEntryInfos(infos, s)
	}

	var entries []backend.Waiter
	for who, each := range numbers {
		slices.Sort(each)
		if len(each) >= need {
			entries = append(entries, backend.Waiter{Who: who, Number: each[need-1]})
		}
	}

	slices.SortFunc(entries, byNumber)
	for _, e := range entries {
		all = append(all, waiterOf(e, infos))
	}
	return all
}

// byNumber compares entries in the order of a Redis sorted set.
func byNumber(a, b backend.Waiter) int {
	return cmp.Or(cmp.Compare(a.Number, b.Number), strings.Compare(a.Who, b.Who))
}
