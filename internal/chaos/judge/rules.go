package judge

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// This file has the safety rules that need nothing but a history.

// The rules that a Violation names.
const (
	RuleMalformed = "malformed"
	RuleOverlap   = "overlap"
	RuleTrust     = "early trust"
	RuleFence     = "fence order"
	RuleLeftover  = "leftover"
	RuleProgress  = "progress"
	RuleWait      = "wait"
	RuleGap       = "standstill"
	RulePorcupine = "porcupine"
	RuleTimeout   = "porcupine timeout"

	// A scenario finds these, since they take more than a history.
	RuleTwice     = "granted twice"
	RuleNeverFree = "never free"
	RuleStuck     = "stuck"
	RuleNeedsAll  = "needs every server"
)

// Violation is one thing that must not have happened.
type Violation struct {
	Rule string
	Name string // of the lock
	At   time.Duration
	Ops  []Op   // that show it
	Text string // who, when, how long
}

func (v Violation) String() string { return fmt.Sprintf("%s: %s", v.Rule, v.Text) }

// Malformed finds operations that make no sense, of which the other rules could
// make nothing or anything: they are a fault of the recorder or of the client.
func Malformed(h History) []Violation {
	var found []Violation
	bad := func(o *Op, text string) {
		found = append(found, Violation{RuleMalformed, o.Name, o.Start, []Op{*o}, text + ": " + o.String()})
	}

	for i := range h {
		o := &h[i]
		if err := o.check(); err != nil {
			bad(o, err.Error())
		} else if o.grantsValidity() && o.Until < o.Start {
			bad(o, "a lease that had expired before it was requested")
		}
	}

	l := indexHolds(h)
	for i := range l.duplicateGrants {
		bad(&l.duplicateGrants[i], "a token that had been granted before")
	}
	for k, b := range l.holds {
		if e := l.ends[k]; e != nil && first(endsHoldAt(e)) < b.acquire.Start {
			bad(e, fmt.Sprintf("the end of a lease that was requested only at %v", b.acquire.Start))
		}
	}

	slices.SortStableFunc(found, func(a, b Violation) int { return cmp.Compare(a.At, b.At) })
	return found
}

// Overlaps finds pairs of tokens of one name whose promised intervals overlap.
//
// An interval begins at the end of the Acquire, when the client may begin to
// work, and ends before the last Until that an Acquire or Extend promised, or
// earlier: at the start of the Release, or when the client saw its lease done.
// So an interval lies within what the client relied on, and an overlap is never
// a matter of when something was written down. An Extend that was under way when
// the Until before it passed bridges the gap: only what still stands is extended.
//
// Every interval that begins within another is reported once, against the one
// that reaches furthest.
func Overlaps(h History) []Violation {
	var found []Violation
	l := indexHolds(h)
	for _, name := range h.names() {
		var endsLast *hold // among the holds so far
		for _, b := range l.byLock[name] {
			if b.to <= b.from {
				continue // the hold was over by the time that its Acquire returned
			}

			if endsLast != nil && b.from < endsLast.to {
				overlap := min(endsLast.to, b.to) - b.from
				found = append(found, Violation{
					RuleOverlap, name, b.from, append(endsLast.ops(), b.ops()...),
					fmt.Sprintf("two holders of %q for %v: %v; %v", name, overlap, endsLast, b),
				})
			}
			if endsLast == nil || b.to > endsLast.to {
				endsLast = b
			}
		}
	}
	return found
}

// EarlyTrust finds clients that took a lease for alive that they had to know
// was not: a Check that is OK, or an Extend that is OK, that began after the last
// Until promised, after the Release had begun or the loss was seen; or without
// a grant, as after an Acquire whose outcome is Unknown.
//
// A Check says that the lease was seen alive at some moment between its start
// and its end, so it counts as the start; and a promise counts from the start of
// its operation, because the client knows of it before it writes the end down.
func EarlyTrust(h History) []Violation {
	var found []Violation
	l := indexHolds(h)
	for _, o := range Merge(h) {
		testsLease := o.Kind == Check || o.Kind == Extend
		if !testsLease || o.Outcome != OK {
			continue
		}

		k := tokenKey{o.Name, o.Token}
		did := "saw alive"
		if o.Kind == Extend {
			did = "extended"
		}
		add := func(ops []Op, format string, args ...any) {
			found = append(found, Violation{
				RuleTrust, o.Name, o.Start, append(ops, o),
				fmt.Sprintf("%s %s its lease of %q (token %s) at %v, ", o.Client, did, o.Name, o.Token, o.Start) +
					fmt.Sprintf(format, args...),
			})
		}

		b := l.holds[k]
		if b == nil {
			add(nil, "which no successful Acquire had granted")
			continue
		}
		if o.End < b.acquire.Start {
			add([]Op{b.acquire}, "%v before it was requested", b.acquire.Start-o.End)
			continue
		}

		if until, p := b.knownExpiry(&o); o.Start > until {
			add([]Op{p}, "%v after the lease had expired at %v", o.Start-until, until)
			continue
		}
		if e := l.ends[k]; e != nil {
			if at, _ := endsHoldAt(e); o.Start > at {
				add([]Op{*e}, "%v after its own %s at %v", o.Start-at, e.Kind, at)
			}
		}
	}
	return found
}

// knownExpiry returns the latest Until that the client could know of when it did o, and the operation that promised it.
// If o is an Extend, its own Until does not count.
func (b *hold) knownExpiry(o *Op) (time.Duration, Op) {
	by := b.acquire
	for _, p := range b.grantAndRenewals {
		if p == *o || p.Start > o.End {
			break // they are in the order of their starts
		}
		if p.Until > by.Until {
			by = p
		}
	}
	return by.Until, by
}

// FenceOrder finds grants of a name whose fence is not greater than one granted
// before, and equal fences of different tokens. Before is what ended before the
// other started; fences of grants that were under way together have no order.
// A fence of 0 is none.
func FenceOrder(h History) []Violation {
	var found []Violation
	l := indexHolds(h)
	for _, name := range h.names() {
		fenced := slices.DeleteFunc(slices.Clone(l.byLock[name]), func(b *hold) bool { return b.acquire.Fence == 0 })
		ended := slices.Clone(fenced)
		slices.SortStableFunc(fenced, func(a, b *hold) int { return cmp.Compare(a.acquire.Start, b.acquire.Start) })
		slices.SortStableFunc(ended, func(a, b *hold) int { return cmp.Compare(a.acquire.End, b.acquire.End) })

		// The grants are visited by their starts. highest has the highest fencing token among those whose Acquire had
		// returned by then.
		var highest *hold
		byFence := make(map[uint64]*hold)
		for _, b := range fenced {
			for len(ended) > 0 && ended[0].acquire.End < b.acquire.Start {
				if highest == nil || ended[0].acquire.Fence > highest.acquire.Fence {
					highest = ended[0]
				}
				ended = ended[1:]
			}

			add := func(a *hold, what string) {
				found = append(found, Violation{
					RuleFence, name, b.acquire.End, []Op{a.acquire, b.acquire},
					fmt.Sprintf("%s got %q (token %s) at %v with fencing token %d, %s %d, which %s had got (token %s) at %v",
						b.acquire.Client, name, b.key.token, b.acquire.End, b.acquire.Fence, what, a.acquire.Fence,
						a.acquire.Client, a.key.token, a.acquire.End),
				})
			}

			if a := byFence[b.acquire.Fence]; a != nil {
				add(a, "the same as")
				continue
			}
			byFence[b.acquire.Fence] = b
			if highest != nil && highest.acquire.Fence > b.acquire.Fence {
				add(highest, "less than")
			}
		}
	}
	return found
}
