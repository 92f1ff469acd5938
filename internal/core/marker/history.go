package marker

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file implements a job's history. A node stores it as a stamp, a space, and JSON; the stamp is a digest of the
// JSON. A write replaces only a history whose stamp the writer has seen and merged, so no write loses a run.

// Outcome is how a run ended.
type Outcome string

// The outcomes. Running and Lost are never stored. Both describe a run without an outcome: Running if its holder still
// holds the lock, and Lost if not.
const (
	Running   Outcome = "running"
	Lost      Outcome = "lost"
	Unknown   Outcome = "unknown"   // a run that has only a marker, as in data of 0.2
	HandedOn  Outcome = "handed on" // passed to another process in a ticket
	Ended     Outcome = "ended"     // released without MarkDone or MarkFailed
	Failed    Outcome = "failed"
	Succeeded Outcome = "succeeded"
	Withdrawn Outcome = "withdrawn" // the holder has called Unmark
	void      Outcome = "void"      // the run was recorded, but its call returned no lease
)

// outranks reports whether o takes precedence over other when two nodes disagree about a run.
func (o Outcome) outranks(other Outcome) bool {
	ranks := []Outcome{Unknown, HandedOn, Ended, Failed, Succeeded, Withdrawn, void}
	return slices.Index(ranks, o) > slices.Index(ranks, other)
}

// Run is the record of one run. Times are in milliseconds.
type Run struct {
	ID        string  `json:"id"`               // a token, whose timestamp is the start of the run by its host's clock
	Holder    string  `json:"holder,omitempty"` // the token under which the run holds the lock
	Label     string  `json:"label,omitempty"`
	Host      string  `json:"host,omitempty"`
	Order     int64   `json:"order"` // higher than that of all earlier runs; based on the nodes' clocks, so it rises even if runs were lost
	At        int64   `json:"at"`    // the start of the run by the nodes' clocks
	Period    int64   `json:"period,omitempty"`
	Late      int64   `json:"late,omitempty"` // with a period: for how long the run was due before it began
	Tick      int64   `json:"tick,omitempty"`
	Offset    *int    `json:"offset,omitempty"`     // the seconds by which the host's zone was ahead of UTC at Tick
	Zone      string  `json:"zone,omitempty"`       // names the zone of the run's schedule, if that shows one
	Previous  int64   `json:"previous,omitempty"`   // the previously recorded tick
	Missed    int     `json:"missed,omitempty"`     // the number of ticks between Previous and Tick
	AfterLoss bool    `json:"after_loss,omitempty"` // the previous run ended as Lost, and this run does not repeat it
	Polled    bool    `json:"polled,omitempty"`     // callers arrive throughout the period, so a late one is not off schedule
	Rerun     bool    `json:"rerun,omitempty"`
	Outcome   Outcome `json:"outcome,omitempty"`
	Reason    string  `json:"reason,omitempty"`
	End       int64   `json:"end,omitempty"`        // the end of the run by its host's clock
	Reset     bool    `json:"reset,omitempty"`      // an operator has ended the run's period
	Misdated  bool    `json:"misdated,omitempty"`   // an operator has cancelled the run's tick, which was far in the future
	ZoneReset bool    `json:"zone_reset,omitempty"` // an operator has let later runs have another zone
}

// isCancelled reports whether the run is treated as if it had never begun.
func (r *Run) isCancelled() bool { return r.Misdated || r.Outcome == Withdrawn || r.Outcome == void }

// isOpen reports whether the run may still go on: it has no outcome, or was passed on in a ticket.
func (r *Run) isOpen() bool { return r.Outcome == "" || r.Outcome == HandedOn }

// counts reports whether the run has used up its period or tick.
func (r *Run) counts() bool { return !r.isCancelled() && (!r.Rerun || r.Outcome == Succeeded) }

// absorb merges another record of the same run into r.
func (r *Run) absorb(other *Run) {
	r.Reset = r.Reset || other.Reset
	r.Misdated = r.Misdated || other.Misdated
	r.Polled = r.Polled || other.Polled
	r.ZoneReset = r.ZoneReset || other.ZoneReset

	// A client of 0.8 drops these from a history that it writes.
	r.Late = max(r.Late, other.Late)
	r.Offset = cmp.Or(r.Offset, other.Offset)
	r.Zone = cmp.Or(r.Zone, other.Zone)

	if other.Outcome.outranks(r.Outcome) {
		r.Outcome = other.Outcome
		r.Reason = other.Reason
		r.End = other.End
	}
}

// marker returns the value of the marker of r's period.
func (r *Run) marker() string { return r.ID + " " + r.Label }

// Limits on how much history is kept.
const (
	keptRuns    = 20
	keptVoid    = 8  // void runs, which a node that was unreachable may still show as real runs
	keptPeriods = 40 // the history's life in periods
	keptAtLeast = 3 * 24 * time.Hour
	keptAtMost  = 400 * 24 * time.Hour // for ticks: longer than the age of the oldest tick that is accepted
)

// history holds the last runs of a job, oldest first.
type history struct {
	runs   []*Run
	floor  int64    // a run with an Order up to floor that is not in runs was trimmed; a stale node cannot restore it
	stamps []string // the stamps of the latest stored histories that were merged into runs
}

// stored is the JSON form of a history.
type stored struct {
	Floor int64  `json:"floor,omitempty"`
	Runs  []*Run `json:"runs"`
}

// merge merges a history read from a node into h. If text cannot be parsed, only its stamp is kept.
func (h *history) merge(text string) {
	// The stamp is kept in any case, so that a write can replace a damaged history.
	h.addStamp(text)

	_, data, _ := strings.Cut(text, " ")
	var s stored
	if json.Unmarshal([]byte(data), &s) != nil || slices.Contains(s.Runs, nil) {
		return
	}

	// A run that either side has trimmed stays out. A stale node could otherwise bring back a run without the record
	// that it was withdrawn.
	theirs := history{runs: s.Runs}
	h.runs = slices.DeleteFunc(h.runs, func(r *Run) bool { return s.Floor > 0 && r.Order <= s.Floor && theirs.find(r.ID) == nil })
	for _, r := range s.Runs {
		if ours := h.find(r.ID); ours != nil {
			ours.absorb(r)
		} else if h.floor == 0 || r.Order > h.floor {
			h.runs = append(h.runs, r)
		}
	}
	h.floor = max(h.floor, s.Floor)

	// The ID breaks ties, so that every host gets the same order, and with it the same stamp.
	slices.SortFunc(h.runs, func(a, b *Run) int { return cmp.Or(cmp.Compare(a.Order, b.Order), cmp.Compare(a.ID, b.ID)) })
}

// keptStamps limits the stamps that a long-waiting caller accumulates. A forgotten stamp costs at most one extra round.
const keptStamps = 32

// addStamp records that h.runs includes everything in the stored history text.
func (h *history) addStamp(text string) {
	stamp := HistoryStamp(text)
	h.stamps = append(slices.DeleteFunc(h.stamps, func(s string) bool { return s == stamp }), stamp)
	h.stamps = h.stamps[max(0, len(h.stamps)-keptStamps):]
}

// find returns the run with the given ID, or nil.
func (h *history) find(id string) *Run {
	if i := slices.IndexFunc(h.runs, func(r *Run) bool { return r.ID == id }); i >= 0 {
		return h.runs[i]
	}
	return nil
}

// lastTick returns the run with the highest tick, ignoring except and cancelled runs, or nil. Among several runs of
// that tick it prefers one that counts, and then the newest.
func (h *history) lastTick(except *Run) (last *Run) {
	for _, r := range h.runs {
		if r == except || r.Tick == 0 || r.isCancelled() {
			continue
		}

		replacesUncounted := last != nil && r.Tick == last.Tick && !last.counts()
		if last == nil || r.Tick > last.Tick || replacesUncounted {
			last = r
		}
	}
	return last
}

// trim drops the runs that exceed the limits on number and age, except those for which needed is true.
func (h *history) trim(now int64, needed func(*Run) bool) {
	var kept []*Run
	roomForRuns := keptRuns
	roomForVoid := keptVoid
	for _, r := range slices.Backward(h.runs) {
		// Void runs have a limit of their own, so that failed attempts do not push the real runs out.
		room := &roomForRuns
		if r.Outcome == void {
			room = &roomForVoid
		}
		*room--

		withinLimits := *room >= 0 && now-r.At < keptAtMost.Milliseconds()
		if withinLimits || needed(r) {
			kept = append(kept, r)
		} else if r.Outcome != void {
			// A void run does not raise the floor: it may be newer than a real run that its writer has not read.
			h.floor = max(h.floor, r.Order)
		}
	}

	slices.Reverse(kept)
	h.runs = kept
}

// text returns the stored form of the history and its life, or "" if there are no runs.
func (h *history) text() (string, time.Duration) {
	if len(h.runs) == 0 {
		return "", 0
	}

	life := keptAtLeast
	for _, r := range h.runs {
		life = max(life, keptPeriods*min(millis(r.Period), MaxPeriod))
		if r.Tick != 0 {
			life = keptAtMost
		}
	}

	list, _ := json.Marshal(stored{h.floor, h.runs}) //nolint:errchkjson // strings and numbers: it cannot fail
	digest := sha256.Sum256(list)
	return hex.EncodeToString(digest[:12]) + " " + string(list), min(life, keptAtMost)
}

// polledStamp returns the stamp that the stored history text gets when a refused caller marks the run id as Polled. That
// needs no lock and adds no run, so a withdrawal of the run may replace such a history unread.
func polledStamp(text, id string) string {
	var h history
	h.merge(text)
	if r := h.find(id); r != nil {
		r.Polled = true
	}

	polled, _ := h.text()
	return HistoryStamp(polled)
}

func millis(ms int64) time.Duration { return clock.Of(ms, time.Millisecond) }
