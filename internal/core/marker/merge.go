package marker

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// This file merges the records of several nodes for a change of the node list, which copies them to the new nodes
// (admin/change). The nodes grant no locks during a change, so no answer counts as a vote, and these functions take raw
// replies.

// MergeJob returns the history and the period to write to the new nodes. old are the replies to record.lua from set,
// the list that was in force. others are the replies from any other server, whose records may be left from earlier use.
// isOpen reports that the holder of a run still holds the lock.
//
// The period keeps its remaining time. The clocks of the new nodes are not consulted.
func MergeJob(set *nodeset.Set, old, others []*backend.Reply) (w RecordWrite, isOpen bool) {
	v := view{site: site{set: set}, readAt: clock.Read(set.Clock).Instant}
	for _, r := range slices.Concat(old, others) {
		v.merge(RecordedIn(r).History)
	}
	w.History, w.HistoryTTL = v.text()

	// resolve uses the answers that periodsOf has set, so isOpen has to be computed before the other servers are read.
	var best period
	if all := v.periodsOf(old); len(all) > 0 {
		best = all[0]
	}
	isOpen = slices.ContainsFunc(v.runs, func(r *Run) bool { return v.resolve(r, "").Outcome == Running })

	for _, p := range v.periodsOf(others) {
		// A marker that an old node has too was judged above, and must not come back if it has expired there.
		onOldNode := slices.ContainsFunc(old, func(r *backend.Reply) bool { return RecordedIn(r).Marker == p.marker })
		if onOldNode || v.isReplaced(p.run) {
			continue
		}

		// A run in data of 0.2 has no Order, so no run counts as newer than it.
		isNewer := best.run != nil && best.run.Order > 0 && p.run.Order > best.run.Order
		if best.run == nil || isNewer {
			best = p
		}
	}

	w.Marker = best.marker
	w.MarkerTTL = best.left
	return w, isOpen
}

// periodsOf makes replies the latest answers of v, and returns their periods. It skips a node without records: that
// node may be new to the list, and then has not seen any period expire, whatever its clock says.
func (v *view) periodsOf(replies []*backend.Reply) []period {
	v.answers = nil
	for _, r := range replies {
		if RecordedIn(r).Marker != "" || RecordedIn(r).History != "" {
			v.answers = append(v.answers, node.Answer{Code: r.Code, Reply: r})
		}
	}
	return v.periods()
}

// isReplaced reports whether the period of a later run has replaced that of r.
func (h *history) isReplaced(r *Run) bool {
	return r.Order > 0 && slices.ContainsFunc(h.runs, func(later *Run) bool { return later.Order > r.Order && later.Period > 0 && later.counts() })
}

// MergeCrash returns the crash marker or pause to write to the new nodes, given the old nodes' replies to record.lua.
// w.Marker is "" if they have none. A marker on one node is enough, as in [Crash.Enter]. If nodes differ, the most
// common marker wins, and then the newest. isOpen reports that a node has a crash marker while the lock is still held,
// so a release may yet delete the marker.
func MergeCrash(old []*backend.Reply) (w RecordWrite, isOpen bool) {
	nodes := make(map[string]int)
	for _, r := range old {
		if m := RecordedIn(r).Marker; m != "" {
			nodes[m]++
			stillHeld := RecordedIn(r).Holder != "" && !strings.HasPrefix(m, pausePrefix)
			isOpen = isOpen || stillHeld
		}
	}

	// Tokens begin with a timestamp, so the higher one is newer. The last comparison makes the result independent of
	// the map's order.
	for m, n := range nodes {
		newer := cmp.Compare(strings.TrimPrefix(m, pausePrefix), strings.TrimPrefix(w.Marker, pausePrefix))
		if cmp.Or(cmp.Compare(n, nodes[w.Marker]), newer, cmp.Compare(m, w.Marker)) > 0 {
			w.Marker = m
		}
	}

	for _, r := range old {
		if RecordedIn(r).Marker == w.Marker {
			w.MarkerTTL = max(w.MarkerTTL, RecordedIn(r).MarkerLeft, time.Millisecond)
		}
	}
	return w, isOpen
}

// TicketKeys is one node's state of a ticket: the lock, the ticket's record, and the node's replication ID.
type TicketKeys struct {
	Lock, Record *inspect.State
	Replid       string
}

// TicketLeft returns for how long the ticket of token can still be redeemed on a majority, or 0 if it cannot. A change
// finds the outstanding tickets with it. It reads the keys as ticket.lua does, but takes the replication ID from the
// server and not from its seal. If no node has a record, the ticket is data of 0.2.
func TicketLeft(token string, nodes []TicketKeys, majority int) time.Duration {
	recorded := slices.ContainsFunc(nodes, func(n TicketKeys) bool { return n.Record.Value != "" })
	var lefts []time.Duration
	for _, n := range nodes {
		// The first line of a record is "phase replid id". The padding is for records that are absent or shorter.
		line, _, _ := strings.Cut(n.Record.Value, "\n")
		words := append(strings.Split(line, " "), "", "")
		phase := words[0]
		offerReplid := words[1]
		redeemer := words[2]

		replid, _, _ := strings.Cut(n.Replid, "/")

		// A server with another replication ID may have forgotten that the ticket was used. In best-effort mode an ID
		// is empty, and a ticket is not bound to a server.
		intact := offerReplid == "" || replid == "" || offerReplid == replid
		unused := phase == backend.TicketOffered || phase == backend.TicketGiven
		hasValidRecord := intact && unused
		redeemable := !recorded || hasValidRecord

		switch {
		case phase == backend.TicketUsed:
			return 0
		case phase == backend.TicketTaken && n.Lock.Value == redeemer:
			// The redeeming attempt may still fail, and then restores the ticket with the record's TTL.
			lefts = append(lefts, n.Record.TTL)
		case n.Lock.Value == token && redeemable:
			lefts = append(lefts, n.Lock.TTL)
		}
	}

	if len(lefts) < majority {
		return 0
	}
	slices.Sort(lefts)
	return lefts[len(lefts)-majority]
}
