package simjobs

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock"
)

// This file compares three accounts of a job: the runs that happened, the history that an operator read, and the faults.

// The faults that are not those of a process.
const (
	noQuorum     = "no quorum"
	oneNode      = "one node fails"
	nodeRestarts = "one node restarts"
	jobHangs     = "job hangs"
	withdrawn    = "run withdrawn"
)

// run is a call of the job's function.
type run struct {
	host               string
	tick               int
	start, end         time.Time
	succeeded, crashed bool
}

type fault struct{ name, host string }

// refusal is the answer that the tick has run already.
type refusal struct {
	host        string // whose record it was
	first, last time.Time
}

// withdrawalTime is how long a host with a fault may take to withdraw its record: it waits 30 s, and the fault lasts 3 TTLs.
const withdrawalTime = 30*time.Second + 3*ttl

// recordID tells the records of a history apart.
type recordID struct {
	host  string
	start int64
}

// ledger numbers the ticks from 0. The world's mutex guards its collections.
type ledger struct {
	w        *world
	set      JobSettings
	first    time.Time
	runs     []*run
	faults   map[int][]fault
	refusals map[int]refusal                // by the latest record that refused a host
	history  map[recordID]redlock.RunRecord // each as it was last read
}

func newLedger(w *world, set JobSettings) ledger {
	first := time.Now().Truncate(interval).Add(2 * interval)
	return ledger{w: w, set: set, first: first, faults: map[int][]fault{}, refusals: map[int]refusal{}, history: map[recordID]redlock.RunRecord{}}
}

func (l *ledger) timeOf(tick int) time.Time { return l.first.Add(time.Duration(tick) * interval) }

// tickAt returns the latest tick at or before a time.
func (l *ledger) tickAt(t time.Time) int { return int(t.Truncate(interval).Sub(l.first) / interval) }

func (l *ledger) noteFault(tick int, name, host string) {
	l.w.locked(func() { l.faults[tick] = append(l.faults[tick], fault{name, host}) })
}

func (l *ledger) noteRefusal(tick int, host string) {
	l.w.locked(func() {
		r := l.refusals[tick]
		if r.host != host {
			r = refusal{host: host, first: time.Now()}
		}
		r.last = time.Now()
		l.refusals[tick] = r
	})
}

func (l *ledger) noteHistory(records []redlock.RunRecord) {
	l.w.locked(func() {
		for _, r := range records {
			l.history[recordID{r.Label, r.Start.UnixNano()}] = r
		}
	})
}

// noteRun judges a run that begins now against those before it.
func (l *ledger) noteRun(host string, tick int) *run {
	r := &run{host: host, tick: tick, start: time.Now()}
	l.w.locked(func() {
		for _, before := range l.runs[max(0, len(l.runs)-hostCount):] {
			l.compare(before, r)
		}
		l.runs = append(l.runs, r)
	})
	return r
}

func (l *ledger) compare(before, r *run) {
	// With Rerun a success counts once it is recorded, which a fault of its host or of the nodes can prevent.
	counts := !l.set.Rerun || before.succeeded && l.troubleOf(before.host, l.tickAt(before.start.Add(lead)), l.tickAt(before.end.Add(lead))) == ""
	apart := r.start.Sub(before.start)
	switch {
	case !l.set.NoSchedule && r.tick == before.tick && counts:
		l.w.violated("tick %d ran twice: on %s, and %v later on %s; faults: %v", r.tick, before.host, apart, r.host, l.faults[r.tick])
	case !l.set.NoSchedule && r.tick < before.tick:
		l.w.violated("tick %d ran on %s after tick %d", r.tick, r.host, before.tick)
	case l.set.OncePer && counts && apart < period-ttl: // a period begins with the record, up to a TTL before the job
		l.w.violated("%s and %s ran %v apart, within one period, at tick %d", before.host, r.host, apart, r.tick)
	case l.set.CrashPause && before.crashed && apart < crashPause:
		l.w.violated("%s ran %v after %s, which crashed, at tick %d", r.host, apart, before.host, r.tick)
	}
}

// troubleOf returns a fault that a host met in a range of ticks: its own, or else one of the nodes. It is "" for none.
func (l *ledger) troubleOf(host string, from, to int) (name string) {
	for tick := from; tick <= to; tick++ {
		for _, f := range l.faults[tick] {
			switch f.host {
			case host:
				return f.name
			case "":
				name = f.name
			}
		}
	}
	return name
}

func (l *ledger) had(tick int, name string) bool {
	return slices.ContainsFunc(l.faults[tick], func(f fault) bool { return f.name == name })
}

// audit checks the history against the runs, and explains each tick without a run.
func (l *ledger) audit() {
	counts := l.w.result.Counts
	counts["runs"] = len(l.runs)
	if l.set.NoSchedule || l.w.result.Violation != "" {
		return
	}
	ran, recorded, counted := map[int][]*run{}, map[int][]redlock.RunRecord{}, map[int]bool{}
	for _, r := range l.runs {
		ran[r.tick] = append(ran[r.tick], r)
	}
	for _, r := range l.history {
		tick := l.tickAt(r.Tick)
		recorded[tick] = append(recorded[tick], r)
		l.auditRecord(&r, ran)
		for missed := tick - r.Missed; missed < tick; missed++ {
			counted[missed] = true
		}
	}
	for tick := range l.set.Ticks {
		switch cause := l.cause(tick, recorded[tick]); {
		case len(ran[tick]) > 0 && len(recorded[tick]) == 0:
			l.w.violated("tick %d ran, and the history never showed it", tick)
		case len(ran[tick]) > 0:
			counts["ticks run"]++
		case !counted[tick] && len(recorded[tick]) == 0:
			l.w.violated("tick %d was missed, and the history does not say so; faults: %v", tick, l.faults[tick])
		case cause == "":
			l.w.violated("tick %d was missed without a cause; records: %+v; faults: %v", tick, recorded[tick], l.faults[tick])
		default:
			counts["ticks missed"]++
			counts["missed: "+cause]++
		}
	}
}

func (l *ledger) auditRecord(r *redlock.RunRecord, ran map[int][]*run) {
	tick := l.tickAt(r.Tick)
	succeeded := slices.ContainsFunc(ran[tick], func(o *run) bool { return o.host == r.Label && o.succeeded })
	if r.Outcome == redlock.RunSucceeded && !succeeded {
		l.w.violated("the history shows a success of %s at tick %d, and there was none", r.Label, tick)
	}
	if succeeded && !l.set.Rerun && r.Outcome != redlock.RunSucceeded && l.troubleOf(r.Label, tick, tick+2) == "" {
		l.w.violated("%s succeeded at tick %d, and the history says %q", r.Label, tick, r.Outcome)
	}
	for missed := tick - r.Missed; missed < tick; missed++ {
		if len(ran[missed]) > 0 {
			l.w.violated("the run of tick %d counts tick %d as missed, which ran", tick, missed)
		}
	}
}

// cause returns why a tick had no run, and "" if nothing explains that. The fault of a single node, or of hosts that
// recorded nothing, explains no missed tick.
func (l *ledger) cause(tick int, records []redlock.RunRecord) string {
	for _, r := range records {
		if trouble := l.troubleOf(r.Label, tick, tick); trouble != "" && r.Outcome != redlock.RunSucceeded {
			return "recorded, then " + trouble
		}
	}
	// The history does not show a record that its host withdrew, but the hosts that it had refused are gone.
	if r, ok := l.refusals[tick]; ok && r.last.Sub(r.first) <= withdrawalTime {
		if trouble := l.troubleOf(r.host, tick, tick); trouble != "" {
			return "recorded and withdrawn, after " + trouble
		}
	}
	due := l.timeOf(tick)
	inTheWay := func(blocks func(*run) bool) bool { return slices.ContainsFunc(l.runs, blocks) }
	switch {
	case l.had(tick, noQuorum):
		return noQuorum
	case inTheWay(func(r *run) bool { return r.start.Before(due) && r.end.After(due.Add(time.Minute)) }):
		return "an earlier run hangs"
	case l.set.OncePer && inTheWay(func(r *run) bool { return r.start.Before(due) && r.start.Add(period).After(due) }):
		return "the period of a late run"
	case l.set.CrashPause && len(l.faults[tick])+len(l.faults[tick-1])+len(l.faults[tick-2]) > 0:
		return "crash pause"
	}
	return ""
}
