package marker

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/token"
)

// view is what a caller knows about a job's records: the union of all histories that it has read, and the latest
// answers for everything else. A Job decides on its view and writes it back, and ReadStatus shows one to an operator.
type view struct {
	site
	history
	answers []node.Answer
	readAt  clock.Instant // when the latest answers were requested
	// early and late are the median of the nodes' clocks at clocksAt, in ms. With an even number of nodes they are the two
	// middle values, so that one wrong clock out of two refuses no tick. Both are 0 until a majority has answered.
	early, late int64
	clocksAt    clock.Instant
}

func newView(set *nodeset.Set, name, bucket string) view {
	return view{site: newSite(set, backend.RunPrefix, name, bucket)}
}

// exchange sends c as callNodes does, and merges the answers into v.
func (v *view) exchange(ctx context.Context, c backend.Call, counts func(*node.Answer) bool) (err error) {
	v.readAt = clock.Read(v.set.Clock).Instant
	v.answers, err = v.callNodes(ctx, c, counts)

	// Even a failed round or a node in quarantine may show a run that the others have lost.
	var times []int64
	for i := range v.answers {
		a := &v.answers[i]
		if r := recordOf(a); r != nil {
			v.merge(r.History)
		}
		if isEligible(a) {
			times = append(times, recordOf(a).Time/1000)
		}
	}

	slices.Sort(times)
	if len(times) >= v.set.Majority {
		v.early = times[(len(times)-1)/2]
		v.late = times[len(times)/2]
		v.clocksAt = v.readAt
	}
	return err
}

// refresh reads the records.
func (v *view) refresh(ctx context.Context) error { return v.exchange(ctx, v.read, isEligible) }

// isKnown reports whether a majority of the nodes has ever answered.
func (v *view) isKnown() bool { return v.late != 0 }

// now returns the time by the nodes' clocks, in ms.
func (v *view) now() int64 { return v.early + v.since(v.clocksAt).Milliseconds() }

// since returns the time elapsed on the monotonic clock, so that setting the host's clock ends no period.
func (v *view) since(then clock.Instant) time.Duration {
	return clock.Read(v.set.Clock).Mono - then.Mono
}

// countNodes returns the number of nodes whose latest answer has records for which fits is true.
func (v *view) countNodes(fits func(*Recorded) bool) int {
	return nodeset.Count(v.answers, func(a *node.Answer) bool { return recordOf(a) != nil && fits(recordOf(a)) })
}

// period is a run whose marker still exists, with the marker's remaining time.
type period struct {
	run    *Run
	marker string
	left   time.Duration
}

// periods returns the periods that are in force, longest remaining time first.
func (v *view) periods() (all []period) {
	for i := range v.answers {
		r := recordOf(&v.answers[i])
		if r == nil || r.Marker == "" {
			continue
		}

		// One node's marker is enough, unless the merged history or a majority's clocks contradict it.
		p := period{v.runOf(r.Marker), r.Marker, (r.MarkerLeft - v.since(v.readAt)).Truncate(time.Millisecond)}

		// If this node's history has the run and the merged one does not, the others trimmed it while the node was
		// away.
		dropped := v.find(p.run.ID) == nil && strings.Contains(r.History, p.run.ID)
		overridden := dropped || p.run.Reset || p.run.isCancelled()
		if p.left > 0 && !overridden && !v.hasExpired(p) {
			all = append(all, p)
		}
	}

	slices.SortFunc(all, func(a, b period) int { return int((b.left - a.left).Milliseconds()) })
	return all
}

// runOf returns the run that a marker names. Data of 0.2 has only the marker, so its run is not in the history.
func (v *view) runOf(marker string) *Run {
	id, label, _ := strings.Cut(marker, " ")
	if r := v.find(id); r != nil {
		return r
	}
	return &Run{ID: id, Label: label, Outcome: Unknown, At: max(0, token.Since(id).UnixMilli())}
}

// hasExpired reports whether a majority has seen p expire. A node whose clock was set back keeps the marker for longer.
func (v *view) hasExpired(p period) bool {
	return p.run.Period > 0 && v.set.Majority <= nodeset.Count(v.answers, func(a *node.Answer) bool {
		return isEligible(a) && recordOf(a).Marker != p.marker && recordOf(a).Time/1000 >= p.run.At+p.run.Period
	})
}

// resolve returns a copy of r in which an open run has the outcome Running, HandedOn or Lost. own is the token of the
// caller's lease, or "" if it has none. A lock that own holds is no sign that r still runs.
func (v *view) resolve(r *Run, own string) Run {
	resolved := *r
	if r.isOpen() {
		newest := !slices.ContainsFunc(v.runs, func(later *Run) bool { return later.Order > r.Order && later.Outcome != void })
		held := v.countNodes(func(s *Recorded) bool {
			// The token of a ticket's redeemer is not recorded, so any holder may be continuing such a run.
			mayBeOfRun := s.Holder == r.Holder || r.Outcome == HandedOn
			return s.Holder != own && s.Holder != "" && mayBeOfRun
		})

		resolved.Outcome = cmp.Or(r.Outcome, Running)
		if !newest || held == 0 {
			resolved.Outcome = Lost
		}
	}
	return resolved
}

// prepareWrite trims the history, and returns the write that stores it on a node together with the marker in force.
func (v *view) prepareWrite() *RecordWrite {
	// The runs that may refuse a caller outlast the limits: those with a marker, and that of the last tick. The tick
	// before it stays too, since the last one may still be withdrawn.
	seen := markers(v.answers)
	last := v.lastTick(nil)
	before := v.lastTick(last)
	v.trim(v.now(), func(r *Run) bool { return r == last || r == before || slices.Contains(seen, r.marker()) })

	// The new history counts as seen from now on, so that the next write may replace it without reading it back.
	w := &RecordWrite{Seen: slices.Concat(seen, v.stamps)}
	w.History, w.HistoryTTL = v.text()
	v.addStamp(w.History)

	if all := v.periods(); len(all) > 0 {
		w.Marker = all[0].marker
		w.MarkerTTL = all[0].left
	}
	return w
}

// repairNodes copies the records to the nodes that lack some, so that they survive nodes that lose their data one after
// another. Callers that record no run do this, such as refused ones. It needs no lock and does not wait: a copy
// replaces only what was read, and starts no run.
func (v *view) repairNodes() {
	w := v.prepareWrite()
	c := v.call("", w)
	for i := range v.answers {
		if r := recordOf(&v.answers[i]); r == nil || r.History != w.History || r.Marker != w.Marker {
			v.set.Send(i, node.Call{Own: &c})
		}
	}
}

// Status is the state of a job according to the nodes.
type Status struct {
	Runs   []Run // newest first
	Period *Run  // the run whose period is in force, or nil
	Left   time.Duration
}

// ReadStatus reads the records of a job. With an error, the Status is based on fewer nodes than a majority.
func ReadStatus(ctx context.Context, set *nodeset.Set, name, bucket string) (s Status, err error) {
	v := newView(set, name, bucket)
	var longest period
	var answers []node.Answer
	for range v.eachPlace {
		err = cmp.Or(err, v.refresh(ctx))
		answers = append(answers, v.answers...)
		if all := v.periods(); len(all) > 0 && all[0].left > longest.left {
			longest = all[0]
		}
	}
	v.answers = answers // a run goes on if its holder is at either place
	s.Period = longest.run
	s.Left = longest.left

	// A run in data of 0.2 is not in the history.
	if s.Period != nil && v.find(s.Period.ID) == nil {
		s.Runs = append(s.Runs, *s.Period)
	}

	for _, r := range slices.Backward(v.runs) {
		if r.Outcome != void && len(s.Runs) < keptRuns {
			s.Runs = append(s.Runs, v.resolve(r, ""))
		}
	}
	return s, err
}
