package marker

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file is the history of a job as it stands on a node: a stamp, a space, and JSON. The stamp is a
// digest of the JSON. A write replaces only a history that its writer has merged, so no node loses a run by it.

// Outcome is how a run ended.
type Outcome string

// The outcomes. Running and Lost are never stored: they are a run without an outcome, whose holder has the lock or not.
const (
	Running   Outcome = "running"
	Lost      Outcome = "lost"
	Unknown   Outcome = "unknown" // of an older client, which records none
	HandedOn  Outcome = "handed on"
	Ended     Outcome = "ended"
	Failed    Outcome = "failed"
	Succeeded Outcome = "succeeded"
	Withdrawn Outcome = "withdrawn"
	void      Outcome = "void" // a claim whose lease nobody was given
)

// outranks reports whether o replaces other where two nodes differ about one run.
func (o Outcome) outranks(other Outcome) bool {
	ranks := []Outcome{Unknown, HandedOn, Ended, Failed, Succeeded, Withdrawn, void}
	return slices.Index(ranks, o) > slices.Index(ranks, other)
}

// Run is the record of one run. Times are in milliseconds.
type Run struct {
	ID        string  `json:"id"` // a dated token, which says when the run began by its host's clock
	Holder    string  `json:"holder,omitempty"`
	Label     string  `json:"label,omitempty"`
	Host      string  `json:"host,omitempty"`
	Order     int64   `json:"order"` // above that of all earlier runs; it follows the nodes' clocks, so it rises where runs were lost
	At        int64   `json:"at"`    // when the run began by the nodes' clocks
	Period    int64   `json:"period,omitempty"`
	Tick      int64   `json:"tick,omitempty"`
	Previous  int64   `json:"previous,omitempty"`   // the tick that was recorded before
	Missed    int     `json:"missed,omitempty"`     // how many ticks lie between Previous and Tick
	AfterLoss bool    `json:"after_loss,omitempty"` // the run before this one was lost, and this one does not repeat it
	Polled    bool    `json:"polled,omitempty"`     // callers come all through its period, so one that comes late has no run due
	Rerun     bool    `json:"rerun,omitempty"`
	Outcome   Outcome `json:"outcome,omitempty"`
	Reason    string  `json:"reason,omitempty"`
	End       int64   `json:"end,omitempty"`      // by its host's clock
	Reset     bool    `json:"reset,omitempty"`    // an operator has ended its period
	Misdated  bool    `json:"misdated,omitempty"` // an operator has cancelled its tick, which was far ahead
}

// isCancelled reports whether the run is as if it had never begun.
func (r *Run) isCancelled() bool { return r.Misdated || r.Outcome == Withdrawn || r.Outcome == void }

// isOpen reports whether no end of the run is recorded.
func (r *Run) isOpen() bool { return r.Outcome == "" || r.Outcome == HandedOn }

// counts reports whether the run has used up its period or tick.
func (r *Run) counts() bool { return !r.isCancelled() && (!r.Rerun || r.Outcome == Succeeded) }

// absorb adds what another record of the same run knows.
func (r *Run) absorb(other *Run) {
	r.Reset, r.Misdated, r.Polled = r.Reset || other.Reset, r.Misdated || other.Misdated, r.Polled || other.Polled
	if other.Outcome.outranks(r.Outcome) {
		r.Outcome, r.Reason, r.End = other.Outcome, other.Reason, other.End
	}
}

// marker returns the value of the period's marker, which older clients read, too.
func (r *Run) marker() string { return r.ID + " " + r.Label }

// How much of a history is kept.
const (
	keptRuns    = 20
	keptVoid    = 8  // claims that came to nothing; a node that was away may still show them as runs
	keptPeriods = 40 // twenty runs, where the period is half the interval
	keptAtLeast = 3 * 24 * time.Hour
	keptAtMost  = 400 * 24 * time.Hour // of ticks: longer than the oldest that is accepted
)

// history is the last runs of a job, the oldest first.
type history struct {
	runs   []*Run
	floor  int64    // a run up to this Order that is not among runs was dropped, and no stale node brings it back
	stamps []string // of the latest texts that runs comprises
}

// stored is the JSON of a history.
type stored struct {
	Floor int64  `json:"floor,omitempty"`
	Runs  []*Run `json:"runs"`
}

// merge adds what a node showed. Text that is no history has only a stamp.
func (h *history) merge(text string) {
	h.addStamp(text)
	_, data, _ := strings.Cut(text, " ")
	var s stored
	if json.Unmarshal([]byte(data), &s) != nil || slices.Contains(s.Runs, nil) {
		return
	}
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
	slices.SortFunc(h.runs, func(a, b *Run) int { return cmp.Or(cmp.Compare(a.Order, b.Order), cmp.Compare(a.ID, b.ID)) })
}

// keptStamps bounds what a caller remembers that waits for long. To forget a stamp costs a round at most.
const keptStamps = 32

// addStamp notes that runs has all that text has.
func (h *history) addStamp(text string) {
	stamp := backend.HistoryStamp(text)
	h.stamps = append(slices.DeleteFunc(h.stamps, func(s string) bool { return s == stamp }), stamp)
	h.stamps = h.stamps[max(0, len(h.stamps)-keptStamps):]
}

// find returns the run with that id, or nil.
func (h *history) find(id string) *Run {
	if i := slices.IndexFunc(h.runs, func(r *Run) bool { return r.ID == id }); i >= 0 {
		return h.runs[i]
	}
	return nil
}

// lastTick returns the run of the highest tick but for except, or nil. Of several runs of that tick it prefers one that
// counts, and then the newest.
func (h *history) lastTick(except *Run) (last *Run) {
	for _, r := range h.runs {
		if r != except && r.Tick != 0 && !r.isCancelled() && (last == nil || r.Tick > last.Tick || r.Tick == last.Tick && !last.counts()) {
			last = r
		}
	}
	return last
}

// trim drops the runs that are too many or too old at now, except those that needed names.
func (h *history) trim(now int64, needed func(*Run) bool) {
	var kept []*Run
	runs, voids := keptRuns, keptVoid
	for _, r := range slices.Backward(h.runs) {
		room := &runs
		if r.Outcome == void {
			room = &voids
		}
		if *room--; *room >= 0 && now-r.At < keptAtMost.Milliseconds() || needed(r) {
			kept = append(kept, r)
		} else if r.Outcome != void { // a claim may be newer than a run that its writer has not read
			h.floor = max(h.floor, r.Order)
		}
	}
	slices.Reverse(kept)
	h.runs = kept
}

// text returns the history as it is stored, and for how long; "" if it has no runs.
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

func millis(ms int64) time.Duration { return time.Duration(ms) * time.Millisecond }
