package report

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/judge"
)

// token identifies one attempt to acquire a lock.
type token struct{ name, token string }

// hold is a grant, and the time within which its client relied on it.
type hold struct {
	token
	client   string
	process  string // that the client belongs to
	fence    uint64
	from, to time.Duration
	extends  int
	end      string // why it ended
}

// end is when and why a client ended a hold.
type end struct {
	at  time.Duration
	why string
}

// holds returns the holds of each lock, sorted by their beginnings. They must be the intervals that judge.Overlaps
// compares, so that the page draws what was judged: from the end of the Acquire until the client began to release, saw
// the loss, or the lease expired. A token that was granted twice counts once.
func holds(ops []judge.Op) map[string][]*hold {
	ops = judge.Merge(ops)
	held := make(map[token]*hold)
	ends := make(map[token]end)
	named := make(map[string][]*hold)

	for i := range ops {
		o := &ops[i]
		k := token{o.Name, o.Token}
		if o.Kind == judge.Acquire && o.Outcome == judge.OK && held[k] == nil {
			held[k] = &hold{
				token: k, client: o.Client, process: process(o.Client), fence: o.Fence,
				from: o.End, to: max(0, o.Until), end: "its lease expired",
			}
			named[o.Name] = append(named[o.Name], held[k])
		}

		if e, ok := endOfHold(o); ok {
			if was, again := ends[k]; !again || e.at < was.at {
				ends[k] = e
			}
		}
	}

	// Renewals need a second pass, since an Extend may be sorted before its Acquire.
	for i := range ops {
		if o := &ops[i]; o.Kind == judge.Extend && o.Outcome == judge.OK {
			if h := held[token{o.Name, o.Token}]; h != nil {
				h.to = max(h.to, o.Until)
				h.extends++
			}
		}
	}

	// A release or a loss after the expiry does not lengthen the hold.
	for k, h := range held {
		if e, ok := ends[k]; ok && e.at <= h.to {
			h.to = e.at
			h.end = e.why
		}
	}

	for _, hs := range named {
		slices.SortStableFunc(hs, func(a, b *hold) int { return cmp.Compare(a.from, b.from) })
	}
	return named
}

// ofProcess matches a client's name: the process, the number of its successor, and the worker.
var ofProcess = regexp.MustCompile(`(?s)^(.+?)(?:#\d+)?(?:/w\d+)?$`)

// process returns client2 for client2/w3 and for client2#2/w1.
func process(client string) string {
	if m := ofProcess.FindStringSubmatch(client); m != nil {
		return m[1]
	}
	return client
}

// endOfHold says whether an operation ends its token's interval, and when.
func endOfHold(o *judge.Op) (end, bool) {
	switch {
	case o.Kind == judge.Release:
		return end{o.Start, "it began to release"}, true
	case o.Kind == judge.Lost, o.Kind == judge.Check && o.Outcome == judge.Failed:
		return end{o.End, "it saw that its lease had ended"}, true
	}
	return end{}, false
}

// tip returns the tooltip of a hold.
func (h *hold) tip() string {
	s := fmt.Sprintf("%s held %s from %s to %s (%s), when %s", clean(h.client, 60), clean(h.name, 60),
		exact(h.from), exact(h.to), short(h.to-h.from), h.end)
	if h.extends > 0 {
		s += ", extended " + count(h.extends, "time", "times")
	}
	if h.fence != 0 {
		s += fmt.Sprintf(", fence %d", h.fence)
	}
	return s + ", token " + clean(h.token.token, 40)
}

// thin reduces hs to about keep holds. It cuts the axis into keep equal slices, and keeps the longest hold that begins
// in each, and all for which must is true. The picture then still shows busy and idle stretches, and long holds.
func thin(hs []*hold, keep int, a axis, must func(*hold) bool) []*hold {
	if len(hs) <= keep {
		return hs
	}

	best := make([]*hold, max(keep, 1))
	for _, h := range hs {
		if must(h) {
			continue
		}
		i := min(int(a.part(h.from)*float64(len(best))), len(best)-1)
		if b := best[i]; b == nil || h.to-h.from > b.to-b.from {
			best[i] = h
		}
	}

	left := make(map[*hold]bool, len(best))
	for _, h := range best {
		left[h] = true
	}
	return slices.DeleteFunc(slices.Clone(hs), func(h *hold) bool { return !left[h] && !must(h) })
}
