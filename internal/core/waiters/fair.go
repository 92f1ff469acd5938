package waiters

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/vote"
)

const (
	// WaiterLease is the least time that an entry lives in a queue unless it is refreshed; see [Queued.Lease].
	WaiterLease = 2 * time.Second
	// WaiterPoll is the pause after which a waiter refreshes its entry, by trying. [Queued.Lease] allows for the
	// round trips that come on top.
	WaiterPoll = WaiterLease / 3
	// WaiterLeast is the shortest pause of a waiter that nobody woke. It only limits the load on near nodes.
	WaiterLeast = 10 * time.Millisecond
	// fairTries is how often a waiter that was woken tries without a pause to speak
	// of: a wake-up can beat the deletes on the other nodes.
	fairTries = 4
)

// Queued is a waiter's time in the queue, over all its attempts: a machine without
// goroutine and clock. Its ticket is the largest that a majority offered: whoever
// comes later asks some node that has it, and is offered a larger one. From then on
// the ticket is what it is, also where an entry was lost and is made again.
type Queued struct {
	Who    string // begins with the channel on which it is woken
	Ticket int64  // 0 until it is known
	In     bool   // a majority had the entry
	at     []bool // …and these nodes
	burst  int    // quick tries that are left after a wake-up
	Tries  int    // after those, or since it queues
	Woke   int    // which node woke it last, -1 for none
	Places int    // how many may queue

	RoundTrip time.Duration // to the farthest node; 0 until a try has lost

	// What the tokens of all attempts share, so that a Leave never overtakes an
	// attempt, and goes wherever an entry may stand. Guarded as there.
	Sent []bool
}

// NewQueued is a waiter that has no place yet.
func NewQueued(who string, nodes, places int) *Queued {
	return &Queued{Who: who, Woke: -1, Places: places, at: make([]bool, nodes), Sent: make([]bool, nodes)}
}

// Lease returns how long the waiter's entry lives unless it is refreshed. Between two refreshes lie a try, a read
// of the holder, and either WaiterPoll or the dial of a subscription, which takes up to five round trips.
func (s *Queued) Lease() time.Duration {
	return max(WaiterLease, clock.CeilMillis(8*s.RoundTrip))
}

// TicketLife returns how long the counter of tickets outlives the last try, where an entry lives for lease.
func TicketLife(lease time.Duration) time.Duration { return 2 * lease }

// Place is what one attempt says of a queue and hears of it.
type Place struct {
	node.QueueEntry
	Heard []PlaceVote
}

// PlaceVote is what a node said of a queue, in a vote that counts.
type PlaceVote struct {
	Offer   int64         // the ticket of one who came now; 0: it said nothing
	full    bool          // it took no entry
	granted bool          // it would have let us in
	left    time.Duration // how long the lock, or the entry of who is first, lives yet; 0: unknown
}

// Told takes what a node said of the queue.
func (p *Place) Told(i int, a *node.Answer) {
	if a.Reply == nil || a.Vote != vote.Granted && a.Vote != vote.Held {
		return
	}
	v := PlaceVote{Offer: a.Reply.Ticket, full: a.Code == backend.Full, granted: a.Code == backend.OK}
	if a.Code == backend.Held && a.Reply.TTL >= 0 {
		v.left = max(a.Reply.TTL, time.Millisecond)
	}
	p.Heard[i] = v
}

// tally says how many nodes offered a ticket, the largest of these, on how many the
// entry stands, and on how many there was no room for it.
func (p *Place) tally() (offers int, most int64, taken, full int) {
	for _, v := range p.Heard {
		if v.Offer > 0 {
			offers, most = offers+1, max(most, v.Offer)
			if v.full {
				full++
			} else if p.Ticket > 0 {
				taken++
			}
		}
	}
	return offers, most, taken, full
}

// Lefts is what the nodes said of how long to wait, of those that know.
func (p *Place) Lefts() (all []time.Duration) {
	for _, v := range p.Heard {
		if v.left > 0 {
			all = append(all, v.left)
		}
	}
	return all
}

// Lost is a try that did not win: how long to wait before the next one if nothing
// happens. firm and after are of the verdict: one holder has the name, and when it
// may be free. full: there is no place for this waiter.
func (s *Queued) Lost(p *Place, firm bool, after, backoff time.Duration) (pause time.Duration, full int) {
	need := len(p.Heard)/2 + 1
	offers, most, taken, full := p.tally()
	if s.Ticket == 0 {
		if offers < need {
			s.Tries++
			return min(backoff, WaiterPoll), 0
		}
		s.Ticket, s.Tries = most, 0
		return 0, 0
	}
	s.In = s.In || taken >= need
	for i, v := range p.Heard {
		s.at[i] = s.at[i] || v.Offer > 0 && !v.full
	}
	switch {
	case !s.In && full > len(p.Heard)-need:
		return 0, full
	case s.burst > 0:
		s.burst--
		return wakeGap, 0
	}
	s.Tries++
	pause = WaiterPoll
	granted := slices.ContainsFunc(p.Heard, func(v PlaceVote) bool { return v.granted })
	// Callers who split the votes give them back without a word; a release that woke
	// us may be late on the other nodes, which do not say so; and a try that lost early
	// does not go out to a node that is slow, which then knows nothing of us.
	if !firm || s.Tries <= fairTries && (s.Woke >= 0 || granted || slices.Contains(s.at, false)) {
		pause = min(pause, max(backoff, time.Millisecond))
	}
	if after > 0 { // the dead are removed in the millisecond after their end
		pause = min(pause, max(after+2*time.Millisecond, WaiterLeast))
	}
	return pause, 0
}

// Woken is a wake-up from a node.
func (s *Queued) Woken(node int) { s.burst, s.Woke, s.Tries = fairTries-1, node, 0 }

// Hasty says whether the next try follows at once, so that nobody need look what
// stands in the way of this one.
func (s *Queued) Hasty() bool { return s != nil && (s.burst > 0 || s.Ticket == 0) }
