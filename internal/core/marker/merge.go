package marker

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// This file says what the records of a list mean together, for a change of the nodes. The seals are closed then, so it
// takes replies, and not answers that count as votes.

// MergeJob returns the history and the period that a new list gets. old are the replies of the list that was in force,
// set, to a Record. others are those of any other place, which may be from an earlier life. isOpen reports that the
// holder of a run has the lock yet.
//
// The period keeps the time that it has left, and no clock of the new list is asked.
func MergeJob(set *nodeset.Set, old, others []*backend.Reply) (w backend.RecordWrite, isOpen bool) {
	v := view{site: site{set: set}, readAt: clock.Read(set.Clock).Instant}
	for _, r := range slices.Concat(old, others) {
		v.merge(r.Record.History)
	}
	w.History, w.HistoryTTL = v.text()
	var best period
	if all := v.periodsOf(old); len(all) > 0 {
		best = all[0]
	}
	isOpen = slices.ContainsFunc(v.runs, func(r *Run) bool { return v.resolve(r, "").Outcome == Running })
	for _, p := range v.periodsOf(others) {
		judged := slices.ContainsFunc(old, func(r *backend.Reply) bool { return r.Record.Marker == p.marker })
		if !judged && !v.isReplaced(p.run) && (best.run == nil || best.run.Order > 0 && p.run.Order > best.run.Order) {
			best = p
		}
	}
	w.Marker, w.MarkerTTL = best.marker, best.left
	return w, isOpen
}

// periodsOf takes replies as the latest answers, and returns their periods. A node without records is left out: it may
// be new to the list, and then it has seen no period end, whatever its clock says.
func (v *view) periodsOf(replies []*backend.Reply) []period {
	v.answers = nil
	for _, r := range replies {
		if r.Record.Marker != "" || r.Record.History != "" {
			v.answers = append(v.answers, node.Answer{Code: r.Code, Reply: r})
		}
	}
	return v.periods()
}

// isReplaced reports whether a later run has put its own period in the place of a run's.
func (h *history) isReplaced(r *Run) bool {
	return r.Order > 0 && slices.ContainsFunc(h.runs, func(later *Run) bool { return later.Order > r.Order && later.Period > 0 && later.counts() })
}

// MergeCrash returns the crash marker or the pause that a new list gets, from the replies of the old one to a Record.
// One node is believed, as in [Crash.Enter]. Where nodes differ, the marker of most nodes wins, and then the newest.
// isOpen reports that the lock of a marked holder stands, whose release may delete the marker yet.
func MergeCrash(old []*backend.Reply) (w backend.RecordWrite, isOpen bool) {
	nodes := make(map[string]int)
	for _, r := range old {
		if m := r.Record.Marker; m != "" {
			nodes[m]++
			isOpen = isOpen || r.Record.Holder != "" && !strings.HasPrefix(m, pausePrefix)
		}
	}
	for m, n := range nodes {
		newer := cmp.Compare(strings.TrimPrefix(m, pausePrefix), strings.TrimPrefix(w.Marker, pausePrefix)) // tokens begin with their time
		if cmp.Or(cmp.Compare(n, nodes[w.Marker]), newer, cmp.Compare(m, w.Marker)) > 0 {
			w.Marker = m
		}
	}
	for _, r := range old {
		if r.Record.Marker == w.Marker {
			w.MarkerTTL = max(w.MarkerTTL, r.Record.MarkerLeft, time.Millisecond)
		}
	}
	return w, isOpen
}

// TicketKeys is what one node has of a ticket: its replies to an Inspect of the lock and of the record, and the
// replication id that it shows.
type TicketKeys struct {
	Lock, Record *backend.Reply
	Replid       string
}

// TicketLeft returns for how long a majority could still redeem the ticket of a token, and 0 if none can. It reads
// the keys as ticket.lua does, but trusts no seal. If no node has a record, the ticket is that of an older client.
func TicketLeft(token string, nodes []TicketKeys, majority int) time.Duration {
	recorded := slices.ContainsFunc(nodes, func(n TicketKeys) bool { return n.Record.Value != "" })
	var lefts []time.Duration
	for _, n := range nodes {
		line, _, _ := strings.Cut(n.Record.Value, "\n")
		words := append(strings.Split(line, " "), "", "")
		phase, sealed, by := words[0], words[1], words[2]
		replid, _, _ := strings.Cut(n.Replid, "/")
		intact := sealed == "" || replid == "" || sealed == replid // with best effort a ticket is bound to no server
		switch {
		case phase == backend.TicketUsed:
			return 0
		case phase == backend.TicketTaken && n.Lock.Value == by: // the attempt may put it back
			lefts = append(lefts, n.Record.TTL)
		case n.Lock.Value == token && (!recorded || intact && (phase == backend.TicketOffered || phase == backend.TicketGiven)):
			lefts = append(lefts, n.Lock.TTL)
		}
	}
	if len(lefts) < majority {
		return 0
	}
	slices.Sort(lefts)
	return lefts[len(lefts)-majority]
}
