package waiters

import (
	"time"
)

// This file is how a process waits for a name: what whoever stands first in its
// line does next, as a state machine without goroutine, channel or clock. A
// wake-up is a hint and never a vote: whatever is lost, late or for nobody costs
// time, and the poll ends that. The shells are acquire.go and the simulator.

type stage uint8

// The stages of a wait.
const (
	StageTry    stage = iota // a round over all nodes
	stageGated               // a round that asks the node first that woke us
	stageGap                 // between two tries after a wake-up, or standing back
	StageEnlist              // to be registered for a wake-up
	stageLook                // registered: who has the name, now that no release can pass unheard?
	StageRest                // until a wake-up, or the poll
)

// The times of a wait.
const (
	// wakeTries is how many rounds behind the gate follow a wake-up, before one over all nodes.
	wakeTries = 3
	// wakeGap is the pause between those rounds: a wake-up can beat the deletes on the other nodes. The pause
	// need not grow with the distance, since each round takes a round trip itself.
	wakeGap = 500 * time.Microsecond
	// StandBack is how long a process that released leaves the lock to the process that it woke, on top of the
	// two round trips which that process needs: one to the node that woke it, and one to the others.
	StandBack = 2 * time.Millisecond
	// PollEvery is the pause before a poll, which covers a lost wake-up. The pause begins after the last answer,
	// so it bounds no round trip.
	PollEvery = time.Second
	// ListLife is how long a list of waiters lives unless a poll refreshes it. That covers the pause and the three
	// round trips of a poll, at up to 1.3 s each. A list that expires only leaves its waiters to their next poll.
	ListLife = 5 * time.Second
)

// Front decides what the first caller in a line does next.
type Front struct {
	Node    int // where it is registered, -1 for nowhere
	Stage   stage
	rested  bool          // the rest before a poll is over
	Back    bool          // stand back: leave the name to others for a moment
	Rounds  int           // that were lost
	until   time.Duration // the end of a gap or a rest
	Gate    int           // the node that woke us
	left    int           // tries behind the gate that are left
	Working bool          // a wake-up is being worked off
	woke    bool          // one came and is not begun
	spent   bool          // it was passed on to us: not to be passed on again after a try
}

// NewFront is a wait that begins with a try.
func NewFront() Front { return Front{Node: -1} }

// Situation is what the machine sees of the world.
type Situation struct {
	Now        time.Duration
	Own        bool          // this process holds the name: hand-over, release or loss will tell
	Designated int           // the first healthy node of the name's ranking, -1 for none
	Down       bool          // the node where we are registered serves us no more
	Firm       bool          // one holder stands on a majority and where we are registered, so a wake-up can come
	RetryAfter time.Duration // from when the name may be free; 0 = unknown
	Backoff    time.Duration // the caller's
	Poll       time.Duration // about PollEvery
	RoundTrip  time.Duration // to the farthest node; needed only while Front.Back is set
}

type moveKind uint8

// What the machine may want.
const (
	MoveRest   moveKind = iota // for so long, or until something happens
	MoveTry                    // over all nodes, or first the one at node
	MoveEnlist                 // listen at node, and register there
	MoveLook                   // ask who has the name
)

// Move is what to do now.
type Move struct {
	Kind moveKind
	Node int // -1 = all
	Wait time.Duration
}

// Next says what to do now. It may be asked any number of times.
func (v *Front) Next(c *Situation) Move {
	if c.Own {
		// It must not contend with itself. A wake-up that came is kept: the
		// release that ends this lease wakes the next.
		v.Stage, v.left, v.Working, v.woke = StageTry, 0, false, false
		return Move{Kind: MoveRest, Wait: c.Poll}
	}
	if v.woke {
		v.woke, v.Working, v.Back = false, true, false
		v.Stage, v.left = stageGated, wakeTries
	}
	for {
		switch v.Stage {
		case stageGated:
			return Move{Kind: MoveTry, Node: v.Gate}
		case StageEnlist:
			if c.Designated >= 0 {
				return Move{Kind: MoveEnlist, Node: c.Designated}
			}
			v.Settled(c)
		case stageLook:
			return Move{Kind: MoveLook}
		case stageGap, StageRest:
			return Move{Kind: MoveRest, Wait: max(v.until-c.Now, 0)}
		default:
			return Move{Kind: MoveTry, Node: -1}
		}
	}
}

// Settled goes on from the registration, whether or not there was a node for it.
func (v *Front) Settled(c *Situation) {
	switch {
	case v.Back:
		v.Back, v.Stage, v.until = false, stageGap, c.Now+StandBack+c.RoundTrip // the registration was the other round trip
	case v.Node >= 0 && v.Rounds > 0 && !v.rested && !v.Working:
		v.Stage = stageLook // cheaper than a try, which the holder that we met would most likely refuse
	case v.Node >= 0 || v.rested || v.Working:
		v.Stage = StageTry
	default:
		v.rest(c)
	}
}

// Enlisted is a registration that was answered.
func (v *Front) Enlisted(node int, c *Situation) {
	v.Node = node
	if v.Stage == StageEnlist {
		v.Settled(c)
	}
}

// Looked is what the look found.
func (v *Front) Looked(c *Situation) {
	switch {
	case v.Stage != stageLook:
	case v.Node >= 0 && c.Firm:
		v.rest(c)
	default:
		v.Stage = StageTry
	}
}

// Lost is a try that did not win. pass: the wake-up that led to it is to be
// passed on, once, lest it die with us while somebody else could have the name.
func (v *Front) Lost(c *Situation) (pass bool) {
	v.Rounds++
	if v.Stage == stageGated {
		v.left--
		v.Stage, v.until = stageGap, c.Now+wakeGap
		return false
	}
	pass = v.Working && !v.spent
	v.Working = false
	if c.Down {
		v.Node = -1
	}
	if v.RegistersNext() || v.Node < 0 && c.Down {
		v.Stage, v.rested = StageEnlist, false
		return pass
	}
	v.rest(c)
	return pass
}

// RegistersNext says that a lost try leads to a registration, and to a look behind it.
func (v *Front) RegistersNext() bool { return v.Node < 0 && !v.rested }

// rest begins the time until the poll. Where no wake-up can come (no node to
// register at, or nobody who could release: a split vote, no quorum) the
// caller's back-off counts.
func (v *Front) rest(c *Situation) {
	d := c.Backoff
	if v.Node >= 0 {
		if d = min(d, c.Poll); c.Firm {
			d = c.Poll
		}
	}
	if c.RetryAfter > 0 {
		d = min(d, c.RetryAfter+time.Millisecond)
	}
	v.Stage, v.rested, v.until = StageRest, false, c.Now+max(d, 0)
}

// Slept is a rest that went by undisturbed.
func (v *Front) Slept() {
	switch {
	case v.Stage == StageRest:
		v.Stage, v.rested = StageEnlist, true // which refreshes the registration
	case v.Stage == stageGap && v.left > 0:
		v.Stage = stageGated
	case v.Stage == stageGap && v.Working:
		v.Stage = StageEnlist // before the last try, so that it is a new waiter's
	case v.Stage == stageGap:
		v.Stage = StageTry
	}
}

// Woken is a wake-up from a node: it took us off its list.
func (v *Front) Woken(node int, spent bool) {
	if v.Node == node {
		v.Node = -1
	}
	v.Gate, v.woke, v.spent = node, true, spent
}

// Deafened is told that a node is gone, or what we hear it by, and says whether we were
// registered there.
func (v *Front) Deafened(node int) bool {
	if v.Node != node {
		return false
	}
	if v.Node = -1; v.Stage == StageRest {
		v.Stage, v.rested = StageEnlist, false
	}
	return true
}

// Freed is told that a lease of this process on the name ended. back: others are to have it first.
func (v *Front) Freed(back bool) {
	switch {
	case back:
		v.Back, v.Stage, v.rested = true, StageEnlist, false
	case v.Stage == StageRest || v.Stage == stageGap && !v.Working:
		v.Stage = StageTry
	}
}

// Won ends the wait of whoever is first. What it returns is the node where we
// are still registered, -1 for none: the next in line is a new waiter.
func (v *Front) Won() (registered int) {
	registered = v.Node
	*v = NewFront()
	return registered
}

// Over is the end of the line: nobody is left in it. pass has the node of a wake-up
// that led to nothing, -1 for none.
func (v *Front) Over() (registered, pass int) {
	pass = -1
	if v.woke || v.Working && !v.spent {
		pass = v.Gate
	}
	return v.Won(), pass
}
