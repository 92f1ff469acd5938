package judge

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// This file derives the holds from the operations of a history. Most rules begin by calling indexHolds.

// tokenKey identifies one attempt to acquire a lock.
type tokenKey struct{ name, token string }

// hold is a grant, and the interval in which its client could rely on it.
type hold struct {
	key              tokenKey
	acquire          Op
	grantAndRenewals []Op          // acquire, and then the successful Extends in the order of their starts
	endedBy          *Op           // the Release, or the operation that saw the loss; nil if the lease expired first
	from             time.Duration // when acquire returned
	to               time.Duration // the first moment at which the client may no longer work
}

// holdIndex has the holds of a history, by token and by lock.
type holdIndex struct {
	holds           map[tokenKey]*hold
	ends            map[tokenKey]*Op   // each token's earliest end by endsHoldAt, even if its lease had expired
	byLock          map[string][]*hold // sorted by hold.from
	duplicateGrants []Op               // grants of a token that had been granted already
}

// endsHoldAt returns when o ends the hold of its token, and whether it does.
func endsHoldAt(o *Op) (time.Duration, bool) {
	switch {
	case o.Kind == Release:
		// A client that has begun to release works no more, whatever the outcome of the release.
		return o.Start, true
	case o.Kind == Lost, o.Kind == Check && o.Outcome == Failed:
		// A client that saw its lease lost may have worked until it saw that.
		return o.End, true
	}
	return 0, false
}

// indexHolds finds the holds of a history.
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

	// Renewals need a second pass, since an Extend may be sorted before its Acquire.
	for i := range ops {
		if o := &ops[i]; o.Kind == Extend && o.grantsValidity() {
			if b := l.holds[tokenKey{o.Name, o.Token}]; b != nil {
				b.grantAndRenewals = append(b.grantAndRenewals, *o)
			}
		}
	}

	// A hold lasts until its latest expiry, unless the client has ended it before.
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
				b.endedBy = nil // the lease had expired by then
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
