package judge

import (
	"fmt"
	"slices"
	"time"
)

// Patience has the liveness requirements for a run in which every caller waits until it acquires its lock.
type Patience struct {
	End    time.Duration // of the run, which ends every wait
	Late   time.Duration // how long after that a call may take to return
	Gap    time.Duration // the longest time without a grant; 0: not judged
	Grants int           // the minimum number, since a lock that grants nothing passes every safety rule
}

// Waited finds acquires that failed before the end of the run or too long after it, and periods without any grant.
func Waited(h History, p Patience) []Violation {
	var found []Violation
	var grants []time.Duration
	begin := p.End
	for i := range h {
		o := &h[i]
		begin = min(begin, o.Start)
		switch {
		case o.Kind != Acquire:
		case o.Outcome == OK:
			grants = append(grants, o.End)
		case o.Outcome == Failed && o.End < p.End:
			found = append(found, Violation{RuleWait, o.Name, o.End, []Op{*o}, fmt.Sprintf("gave up %v before the end of the run: %v", p.End-o.End, o)})
		case o.Outcome == Failed && o.End > p.End+p.Late:
			found = append(found, Violation{RuleWait, o.Name, o.End, []Op{*o}, fmt.Sprintf("returned %v after the end of the run: %v", o.End-p.End, o)})
		}
	}

	if len(grants) < p.Grants {
		found = append(found, Violation{Rule: RuleGap, At: p.End, Text: fmt.Sprintf("%d grants, fewer than %d", len(grants), p.Grants)})
	}

	// The times before the first grant and after the last one are gaps too.
	slices.Sort(grants)
	last := begin
	for _, at := range append(grants, p.End) {
		if p.Gap > 0 && at-last > p.Gap {
			found = append(found, Violation{Rule: RuleGap, At: at, Text: fmt.Sprintf("nothing was granted from %v to %v, for more than %v", last, at, p.Gap)})
		}
		last = at
	}
	return found
}
