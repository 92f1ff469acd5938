package locate

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file keeps a client with its Cluster or Sentinel group. Any address may pass to a stranger. A client that followed a
// stranger would seal that deployment and lock there, while the other clients stay (hazard H44).
// test/model/stranger.pml models these rules.

// StrangerAdvice is the advice for a lookup that has no majority, and has met a stranger.
const StrangerAdvice = "start the servers that are down, or correct the address. If that deployment has replaced this client's, " +
	"let all configured addresses lead there, and the client follows in about a minute at most"

// Members is a set of IDs by which a deployment is recognized. A server that is not set up yet shows none.
type Members map[string]bool

// Overlaps reports whether m and other have an ID in common, and so are of one deployment.
func (m Members) Overlaps(other Members) bool {
	for id := range m {
		if other[id] {
			return true
		}
	}
	return false
}

// Home is the deployment that a client's lookups have found. The zero value is that of a client that has found none.
type Home struct {
	mu      sync.Mutex
	members Members // empty before the first lookup, and after the client has left; replaced, but never modified
	former  Members // of the deployment that the client has left last
	misled  Members // of the strangers from which the client has returned to members; nil if it has not
	version int     // counts the assignments to members, so that an outdated Search changes nothing

	// doubtedAt is the start of the first lookup since then that has failed, and found only strangers at the configured
	// addresses. It is nil if there was none.
	doubtedAt *clock.Instant

	// abandonedAt is when the first of an unbroken series of probes has found only strangers at the configured addresses. It is zero
	// if the last one has not.
	abandonedAt time.Time

	probeCredit float64 // the part of its next probe that the client of a crowded server has waited for; 0 at first
}

// Confirm records the members that a successful lookup has shown.
func (h *Home) Confirm(members Members) {
	h.mu.Lock()
	defer h.mu.Unlock()

	// A lookup that was under way when the client returned must not take it back to the strangers.
	if members.Overlaps(h.misled) && !members.Overlaps(h.members) {
		return
	}
	h.setMembers(members)
}

// Includes reports whether one of members is known to be of the client's deployment.
func (h *Home) Includes(members Members) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return members.Overlaps(h.members)
}

// setMembers needs h.mu.
func (h *Home) setMembers(members Members) {
	h.members = members
	h.version++
	h.doubtedAt = nil
}

// Search records where the addresses of one lookup lead. Only one goroutine may use it.
type Search struct {
	home       *Home
	version    int
	members    Members
	configured []string
	shown      map[string]Members // by the address of each server that has answered
}

// NewSearch returns the Search for a lookup that begins now. configured are the addresses that the user has given.
func (h *Home) NewSearch(configured []string) *Search {
	h.mu.Lock()
	defer h.mu.Unlock()
	return &Search{home: h, version: h.version, members: h.members, configured: configured, shown: make(map[string]Members)}
}

// IsFirst reports whether the client has no deployment. The lookup must then begin at the configured addresses alone.
func (s *Search) IsFirst() bool { return len(s.members) == 0 }

// Record records that a server has answered at addr, and the members that it has shown.
func (s *Search) Record(addr string, members Members) { s.shown[addr] = members }

// LeadsAway reports whether a stranger has answered at addr. Its reply must not count.
func (s *Search) LeadsAway(addr string) bool {
	if s.IsFirst() || len(s.shown[addr]) == 0 {
		return false
	}
	return !s.leadsHome(addr) //mutant:AnyDeployment false
}

func (s *Search) leadsHome(addr string) bool { return s.shown[addr].Overlaps(s.members) }

// strangers returns the configured addresses at which a stranger has answered.
func (s *Search) strangers() []string {
	return slices.DeleteFunc(slices.Clone(s.configured), func(addr string) bool { return !s.LeadsAway(addr) })
}

// How long a client waits for a deployment that has no majority, while a configured address leads to another one.
const (
	// LeaveAfter applies if nothing suggests that the deployment still exists. It is longer than one late request.
	LeaveAfter = trust.DeposedFor
	// LeaveInDoubtAfter applies otherwise. It is twice the time for which Kubernetes' name server caches an address.
	LeaveInDoubtAfter = time.Minute
)

// Miss describes a lookup that has no majority, now that every server has answered, has failed or is late.
type Miss struct {
	Began   clock.Instant
	Learned []string // the addresses at which the last successful lookup had the members
	IsLate  bool     // some answers may still come
}

// LeaveIfReplaced makes the client forget its deployment if another one has taken its place, and reports whether it
// did so. The caller then looks up the master again, as a new client does.
func (s *Search) LeaveIfReplaced(m Miss) (hasLeft bool) {
	h := s.home
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.version != s.version {
		return false
	}

	// New clients still find the deployment, so it has only an outage.
	if slices.ContainsFunc(s.configured, s.leadsHome) { //mutant:LeavesInOutage false
		h.doubtedAt = nil
		return false
	}
	if len(s.strangers()) == 0 {
		return false
	}

	// The wait is measured between the starts of lookups, so a single one never ends it, however long it takes.
	if h.doubtedAt == nil {
		h.doubtedAt = &m.Began
	}
	if max(0, m.Began.ShortestSince(*h.doubtedAt)) < s.patience(m) { //mutant:LeavesAtOnce false
		return false
	}

	h.former = h.members
	h.abandonedAt = time.Time{}
	h.misled = nil
	h.setMembers(nil)
	return true
}

// patience returns how long the client waits for its deployment, given what this lookup has found.
func (s *Search) patience(m Miss) time.Duration {
	// A server that is not set up yet may be one of ours, and so proves as little as one that is down.
	mayBeOurs := func(addr string) bool { return !s.LeadsAway(addr) }
	areAllTaken := len(m.Learned) > 0 && !slices.ContainsFunc(m.Learned, mayBeOurs)

	switch {
	case slices.ContainsFunc(slices.Collect(maps.Keys(s.shown)), s.leadsHome):
		return LeaveInDoubtAfter // a member still runs
	case areAllTaken && !m.IsLate:
		return 0 // strangers have all its addresses: it was created anew
	case 2*len(s.strangers()) > len(s.configured):
		return LeaveAfter
	}
	return LeaveInDoubtAfter // one stale name is enough to explain the stranger
}

// returnIfLedBack undoes LeaveIfReplaced. A client that a stale name has misled during an outage would otherwise stay
// with the strangers for as long as they answer.
func (s *Search) returnIfLedBack() (hasReturned bool) {
	h := s.home
	h.mu.Lock()
	defer h.mu.Unlock()

	leadsBack := func(addr string) bool { return s.shown[addr].Overlaps(h.former) }
	if !slices.ContainsFunc(s.configured, leadsBack) || slices.ContainsFunc(s.configured, s.leadsHome) {
		return false
	}

	h.misled = s.members   // not h.members, which an overlapping probe may have set back already
	h.setMembers(h.former) //mutant:StaysAway skip
	return true
}
