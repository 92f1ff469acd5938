package judge

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// tokenKey is a token of a name: one attempt to lock it.
type tokenKey struct{ name, token string }

// hold is a grant and what became of it.
type hold struct {
	key              tokenKey
	acquire          Op   // the Acquire
	grantAndRenewals []Op // all promises: got, then in the order of their starts
	endedBy          *Op  // its Release, or where it was seen done; nil: it lapsed
	from             time.Duration
	to               time.Duration // from which its client may not work any more
}

// holdIndex is a history in order.
type holdIndex struct {
	holds           map[tokenKey]*hold
	ends            map[tokenKey]*Op // the earliest Release or Lost, by closes
	byLock          map[string][]*hold
	duplicateGrants []Op // grants of a token that had been granted already
}

// endsHoldAt is when an operation ends the interval of its token, if it does. A
// client that has begun to release does not work any more, whatever becomes of
// the release; one that saw its context done may have worked until it saw that.
// A Check that Failed is such a sight too.
func endsHoldAt(o *Op) (time.Duration, bool) {
	switch {
	case o.Kind == Release:
		return o.Start, true
	case o.Kind == Lost, o.Kind == Check && o.Outcome == Failed:
		return o.End, true
	}
	return 0, false
}

// indexHolds makes the ledger of a history.
func indexHolds(h History) *holdIndex {
	l := &holdIndex{holds: make(map[tokenKey]*hold), ends: make(map[tokenKey]*Op), byLock: make(map[string][]*hold)}
	ops := Merge(h)
	for i := range ops {
		o := &ops[i]
		k := tokenKey{o.Name, o.Token}
		if o.Kind == Acquire && o.Outcome == OK {
			if l.holds[k] != nil {
				l.duplicateGrants = append(l.duplicateGrants, *o)
				continue
			}
			l.holds[k] = &hold{key: k, acquire: *o, grantAndRenewals: []Op{*o}}
			l.byLock[o.Name] = append(l.byLock[o.Name], l.holds[k])
		}
		if at, ok := endsHoldAt(o); ok {
			if e := l.ends[k]; e == nil || at < first(endsHoldAt(e)) {
				l.ends[k] = o
			}
		}
	}
	for i := range ops {
		if o := &ops[i]; o.Kind == Extend && o.grantsValidity() {
			if b := l.holds[tokenKey{o.Name, o.Token}]; b != nil {
				b.grantAndRenewals = append(b.grantAndRenewals, *o)
			}
		}
	}
	for k, b := range l.holds {
		b.from = b.acquire.End
		b.endedBy = l.ends[k]
		for i := range b.grantAndRenewals {
			b.to = max(b.to, b.grantAndRenewals[i].Until)
		}
		if b.endedBy != nil {
			if at, _ := endsHoldAt(b.endedBy); at <= b.to {
				b.to = at
			} else {
				b.endedBy = nil // it had lapsed before
			}
		}
	}
	for _, holds := range l.byLock {
		slices.SortStableFunc(holds, func(a, b *hold) int { return cmp.Compare(a.from, b.from) })
	}
	return l
}

func first[A, B any](a A, _ B) A { return a }

// endReason says what ended the hold.
func (b *hold) endReason() string {
	switch {
	case b.endedBy == nil:
		return "its lease expired"
	case b.endedBy.Kind == Release:
		return "it began to release"
	}
	return "it saw that its lease had ended"
}

func (b *hold) String() string {
	return fmt.Sprintf("%s (token %s) held %q from %v to %v, when %s",
		b.acquire.Client, b.key.token, b.key.name, b.from, b.to, b.endReason())
}

// ops are the operations that show the hold.
func (b *hold) ops() []Op {
	ops := slices.Clone(b.grantAndRenewals)
	if b.endedBy != nil {
		ops = append(ops, *b.endedBy)
	}
	return ops
}
