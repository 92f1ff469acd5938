package judge

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// This file has the rules that need more than the history: the keys that a run left, and its times without faults.

// Leftover is a key that was found on a node after a run.
type Leftover struct {
	Node, Key, Token string
	TTL              time.Duration // that the key had left; 0 or less: it would stay for ever
	At               time.Duration // when it was seen, on the history's clock
}

// Leftovers finds keys that no lock should have left: without a TTL, or seen
// more than 2 ttl after the last operation of their token ended. ttl is the
// longest that any client asks for. For a token that is in no history, as that
// of a killed client, the last operation of all counts.
func Leftovers(h History, keys []Leftover, ttl time.Duration) []Violation {
	var found []Violation
	last := make(map[string]*Op)
	var end time.Duration
	for i := range h {
		o := &h[i]
		end = max(end, o.End)
		token := onNodes(o.Token)

		// Leases that were handed over share one key on the nodes, so the last operation of any of them counts.
		isLatest := last[token] == nil || o.End > last[token].End
		if token != "" && isLatest {
			last[token] = o
		}
	}

	for _, k := range keys {
		v := Violation{Rule: RuleLeftover, Name: k.Key, At: k.At}
		from := end
		who := "no client of this history"
		if o := last[k.Token]; o != nil {
			from = o.End
			who = o.Client
			v.Name = o.Name
			v.Ops = []Op{*o}
		}

		v.Text = fmt.Sprintf("%s still had %q (token %s, of %s) at %v, ", k.Node, k.Key, k.Token, who, k.At)
		switch {
		case k.TTL <= 0:
			v.Text += "without a TTL"
		case k.At > from+2*ttl:
			v.Text += fmt.Sprintf("%v after the last operation, more than twice the TTL of %v", k.At-from, ttl)
		default:
			continue
		}
		found = append(found, v)
	}
	return found
}

// Window is a time without faults.
type Window struct{ From, To time.Duration }

// Bound is how long a lock may take to be granted when nothing is wrong.
type Bound struct {
	All   time.Duration // TTL + quarantine + Slack
	Slack time.Duration // the part of it that clients have to try again in
}

// Progress finds locks that clients tried to acquire in a window without faults, and that no client acquired within the
// bound. It does not matter when the successful Acquire began.
func Progress(h History, w Window, bound Bound) []Violation {
	var found []Violation
	l := indexHolds(h)
	tries := make(map[string][]Op)
	for i := range h {
		if h[i].Kind == Acquire {
			tries[h[i].Name] = append(tries[h[i].Name], h[i])
		}
	}

	for _, name := range h.names() {
		// A holder may renew as often as it likes. So if the lock is held when the window starts, the bound runs from
		// the end of that hold.
		since := w.From
		for _, b := range l.byLock[name] {
			if b.from <= since && b.to > since {
				since = b.to
			}
		}
		limit := since + bound.All
		if limit > w.To {
			continue // the next fault came before the bound was over
		}

		// An Acquire whose outcome is unknown may have been granted.
		mayBeGranted := false
		var late []Op
		for _, o := range tries[name] {
			if o.Start > limit || o.End < w.From {
				continue
			}
			grantedInTime := o.Outcome == OK && o.End <= limit
			mayBeGranted = mayBeGranted || grantedInTime || o.Outcome == Unknown
			if o.End >= limit-bound.Slack {
				late = append(late, o)
			}
		}

		// Only attempts in the last Slack of the bound prove a standstill. Before that, an old key or a quarantine may
		// rightly have kept the lock closed.
		if mayBeGranted || len(late) == 0 {
			continue
		}

		slices.SortStableFunc(late, func(a, b Op) int { return cmp.Compare(a.Start, b.Start) })
		found = append(found, Violation{
			RuleProgress, name, limit, late[:min(len(late), 3)],
			fmt.Sprintf("nobody got %q from %v to %v (%v), although it was free and there was no fault; %s tried from %v to %v",
				name, since, limit, bound.All, late[0].Client, late[0].Start, late[0].End),
		})
	}
	return found
}
