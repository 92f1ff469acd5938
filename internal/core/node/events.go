package node

import (
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file has the events that a Pipeline collects for the log and the hooks. The Pipeline changes under the Voter's mutex,
// where no callback may run, so Voter.reportEvents passes them on afterwards.

// Event reports that a node went down or came up, or a condition to warn about or act on.
type Event struct {
	Up            bool
	Replaceable   bool            // a Sentinel group's master lacks min-replicas-to-write
	SealRefused   bool            // the server refused to store its seal; Err says why
	SealIgnored   bool            // the server has another client's seal, which test mode ignores
	Moved         bool            // another server is the master now
	IsLate        bool            // the node is down, but its connection goes on and may still answer; Err says why
	GaveUp        bool            // the connection of a node that is down has ended
	asksOldMaster bool            // the replaced master should be asked whether it has stepped down
	outranked     trust.Outranked // the address has moved away from this server
	Err           error

	// What the answers of a node show (standing.go).
	Refuses       bool   // it takes no locks, and Err says why; with Up, it is not known to take them again
	Accepts       bool   // it no longer refuses
	Denies        bool   // it has answered an acquire with Err, which may concern only that lock or this user
	VotesAgain    bool   // it has voted, after it had missed a vote
	Loss          string // why it may have lost locks; "" in any other event
	IsLossCertain bool
}

// reports holds what the Voter has yet to pass to its Watcher. Any step may add to events and wakeOthers, and TakeEvents
// empties both. markUp sets up, and failQueued clears it.
type reports struct {
	events     []Event
	wakeOthers bool // the other pipelines must be woken, to read their seals or to write one
	up         bool // the node has come up, and has not gone down since

	hasIgnoredSeal, wasReplaceable bool // the warnings that are given only once have been given
}

func (r *reports) add(e Event) { r.events = append(r.events, e) }

// addOnce adds e unless wasAdded is set, and sets that.
func (r *reports) addOnce(wasAdded *bool, e Event) {
	if !*wasAdded {
		*wasAdded = true
		r.add(e)
	}
}

// askOldMaster adds an event with asksOldMaster, unless the last pending event is one.
func (r *reports) askOldMaster() {
	if has := len(r.events); has == 0 || !r.events[has-1].asksOldMaster {
		r.add(Event{asksOldMaster: true})
	}
}

func (r *reports) isPending() bool { return len(r.events) > 0 || r.wakeOthers }

// TakeEvents returns and clears the pending events. wakeOthers reports whether the other pipelines must be woken.
func (p *Pipeline) TakeEvents() (events []Event, wakeOthers bool) {
	events = p.reports.events
	wakeOthers = p.reports.wakeOthers
	p.reports.events = nil
	p.reports.wakeOthers = false
	return events, wakeOthers
}

// takeNotices acts on what package trust has noticed. It follows each event that may show something about the seal.
func (p *Pipeline) takeNotices() {
	for _, notice := range p.trust.TakeNotices() {
		switch notice.Kind {
		case trust.SealValid:
			p.noteSeal()
		case trust.SealGone:
			p.reportLoss(Event{Loss: notice.Why, IsLossCertain: true})
		case trust.SealInvalid:
			p.reportStaleSeal(notice.Why)
		case trust.SealReplaced:
			p.reportLoss(Event{Loss: notice.Why})
		case trust.EarlierLoss:
			p.standing.hasMissedVote = true
			p.reports.add(Event{Loss: notice.Why})
		case trust.SealRefused:
			p.reports.add(Event{SealRefused: true, Err: notice.Err})
		case trust.SealIgnored:
			p.reports.addOnce(&p.reports.hasIgnoredSeal, Event{SealIgnored: true})
		case trust.NewOrigin:
			p.inquiry = inquiry{out: p.inquiry.out} // a round in progress must still end before the next begins
		case trust.MasterMoved:
			p.reports.add(Event{Moved: true})
			p.reports.askOldMaster()
		case trust.MasterOutranked:
			p.isOutranking = true
			p.reports.add(Event{outranked: notice.Outranked})
		case trust.OthersAffected:
			p.reports.wakeOthers = true
		}
	}
}

// warnIfReplaceable reports the master of a Sentinel group that lacks min-replicas-to-write.
func (p *Pipeline) warnIfReplaceable(f *backend.Facts) {
	lacksSetting := !f.RequiresReplicas() && f.Version != "" // without INFO the setting is unknown
	if p.Kind == trust.Sentinel && lacksSetting {
		p.reports.addOnce(&p.reports.wasReplaceable, Event{Replaceable: true})
	}
}
