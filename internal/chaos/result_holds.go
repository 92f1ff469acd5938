package chaos

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/judge"
)

// This file turns a history into holds, for stories and reports, and measures the times between them.

// Hold is one grant of a name: from when its client knew of it to when it no
// longer relied on it.
type Hold struct {
	Client, Name, Token string
	Asked, From, To     time.Duration
	Released            bool // else its context ended, its lease expired, or its client died
}

// Holds are the grants of a history, in order of their beginnings. They are for showing and measuring; the judge reads
// the history itself.
func Holds(h judge.History) []Hold {
	type key struct{ name, token string }
	by := make(map[key]*Hold)
	var order []key
	end := make(map[key]time.Duration) // when the holder first released the lease, or saw that it was lost
	released := make(map[key]bool)
	for _, o := range judge.Merge(h) {
		k := key{o.Name, o.Token}
		switch {
		case o.Kind == judge.Acquire && o.Outcome == judge.OK:
			by[k] = &Hold{Client: o.Client, Name: o.Name, Token: o.Token, Asked: o.Start, From: o.End, To: o.Until}
			order = append(order, k)
		case o.Kind == judge.Extend && o.Outcome == judge.OK && by[k] != nil:
			by[k].To = max(by[k].To, o.Until)
		}

		// A holder stops relying on its lease when a release starts, but learns of a loss only when the check ends.
		at := o.End
		isFailedCheck := o.Kind == judge.Check && o.Outcome == judge.Failed
		ends := o.Kind == judge.Lost || isFailedCheck
		if o.Kind == judge.Release {
			at = o.Start
			ends = true
		}
		was, hasEnded := end[k]
		isEarliest := !hasEnded || at < was
		if ends && isEarliest {
			end[k] = at
			released[k] = o.Kind == judge.Release
		}
	}

	// A hold lasts until its latest expiry, unless its holder has ended it before.
	holds := make([]Hold, 0, len(order))
	for _, t := range order {
		b := by[t]
		if at, ok := end[t]; ok && at <= b.To {
			b.To = at
			b.Released = released[t]
		}
		holds = append(holds, *b)
	}
	slices.SortStableFunc(holds, func(a, b Hold) int { return cmp.Compare(a.From, b.From) })
	return holds
}

// hasPassed reports whether some lock has passed from one client to another. If none has, a history cannot show two holders.
func hasPassed(h judge.History) bool {
	last := make(map[string]string)
	for _, hold := range Holds(h) {
		if client, held := last[hold.Name]; held && client != hold.Client {
			return true
		}
		last[hold.Name] = hold.Client
	}
	return false
}

// measure sets the latencies from one hold to the next. A gap counts only if the next holder was waiting already, since
// otherwise nobody wanted the lock.
func (r *Result) measure(h judge.History) {
	last := make(map[string]*Hold)
	var handover, loss []time.Duration
	holds := Holds(h)
	for i := range holds {
		b := &holds[i]
		if judge.WasHandedOver(b.Token) {
			r.LocalHandovers++
		}
		if !b.Released {
			r.Losses++
		}

		if a := last[b.Name]; a != nil && b.Asked <= a.To && b.From >= a.To {
			if a.Released {
				handover = append(handover, b.From-a.To)
			} else {
				loss = append(loss, b.From-a.To)
			}
		}
		last[b.Name] = b
	}

	r.Handover = distribution(handover)
	r.Loss = distribution(loss)
}

// countFenced counts the grants with a fencing token.
func countFenced(h judge.History) (n int) {
	for i := range h {
		if h[i].Kind == judge.Acquire && h[i].Outcome == judge.OK && h[i].Fence != 0 {
			n++
		}
	}
	return n
}

func distribution(all []time.Duration) Latency {
	l := Latency{Count: len(all)}
	if len(all) == 0 {
		return l
	}

	slices.Sort(all)
	at := func(q float64) float64 {
		d := all[min(len(all)-1, int(q*float64(len(all))))]
		return math.Round(d.Seconds()*1e5) / 100 // in ms, with two decimals
	}
	l.P50 = at(0.5)
	l.P99 = at(0.99)
	l.Max = at(1)
	return l
}
