package trust

import (
	"cmp"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file orders the masters that an address leads to. Any address may move (hazard H12), and nothing counts its failovers.
// So each client remembers where its own new connections have led, and tells by the servers' histories which is the newer one.

// Reached returns the Confirmation of a new connection, whose dial began at dialled. r is its master's successful reply to
// Identify or to the connection check.
func Reached(r *backend.Reply, dialled clock.Instant) Confirmation {
	id := ServerID(r.Facts)
	probe := *r // a batch reuses its replies
	return Confirmation{Addr: id, ID: id, RunID: r.Facts.RunID, AsOf: dialled, IsOwnWord: true, probe: &probe}
}

// ServerID returns the run_id of a server, or its replication ID if it hides that.
func ServerID(f *backend.Facts) string { return cmp.Or(f.RunID, f.Replid, HiddenReplid) }

// IsBystander reports whether c has reached another master than confirmed, and that refuses writes for lack of replicas. It grants
// no lock, so it is no reason to leave a server. A proxy that picks servers by their role leads to a restarted old master, too.
func (c Confirmation) IsBystander(confirmed Confirmation) bool {
	return c.ID != confirmed.ID && c.probe.Facts.GoodReplicas == 0
}

// Succeeds reports whether the server that c has reached was promoted from a copy of the one that old has.
func (c Confirmation) Succeeds(old Confirmation) bool {
	return c.probe != nil && old.probe != nil && c.probe.Former != "" && c.probe.Former == old.probe.Facts.Replid
}

// startedAfter returns how much later the server of c has started than that of other. Uptimes are in whole seconds.
func (c Confirmation) startedAfter(other Confirmation) time.Duration {
	return c.AsOf.Mono - other.AsOf.Mono - clock.Of(c.probe.Facts.UptimeSecond-other.probe.Facts.UptimeSecond, time.Second)
}

// mastership is a process for as long as it stays a master. Only a promotion changes its former replication ID.
type mastership struct{ id, former string }

// address is what this client has seen of where an address leads. learnDestination updates it.
type address struct {
	granting Confirmation // of the last master that accepted writes
	before   string       // the ID of the one before it
	left     []mastership // all earlier ones, oldest first

	// returnedAt is when the address led back to the current server, which then has a quarantine that only this client knows
	// of. endQuarantine makes it zero again.
	returnedAt clock.Instant

	// rival is the ID of the outranked server until EndOutranking, or the end of the current server's quarantine.
	rival string
}

// Outranked is a server from which the address has moved to a newer one.
type Outranked struct {
	ID         string
	IsReplaced bool // for all clients, so that its seal is to be made stale
}

// ReplacedID stands for the replication ID in the seal of an outranked server. No server has it, so the seal is stale to clients of
// every version.
const ReplacedID = "replaced"

// EndOutranking records that the server id grants no more locks: its seal is stale, or its connection has ended, as at a restart.
// Until then no renewal counts on the server that has got its address. That may be a copy, while the key expires on the original.
func (n *State) EndOutranking(id string) {
	if n.address.rival == id {
		n.address.rival = ""
	}
}

// hasRival reports whether the server before the confirmed one may still grant locks. A bystander outranks it only at the probe
// that finds it accepting writes.
func (n *State) hasRival() bool {
	isAtBystander := n.confirmed.Replaces(n.address.granting) //mutant:RenewsOnBystander false
	return n.address.rival != "" || isAtBystander
}

// learnDestination records this client's own new connection.
func (n *State) learnDestination(c Confirmation, now clock.Instant) {
	n.learnProbe(c.ID, c.AsOf)
	n.replicas.observe(c.ID, c.probe.Replicas, c.AsOf)

	// A server that refuses writes grants no locks, so the server before it has missed none.
	a := &n.address
	old := a.granting
	if c.IsBystander(old) { //mutant:BystanderReplaces false
		return
	}

	a.granting = c
	if !c.Replaces(old) {
		return
	}

	wasLeft := slices.Contains(a.left, mastership{c.ID, c.probe.Former}) //mutant:LeftServer false
	a.left = append(a.left[max(0, len(a.left)-maxOld):], mastership{old.ID, old.probe.Former})
	a.before = old.ID

	// Name servers disagree for a while after a failover. But if the address keeps returning to masters that have nothing in
	// common, each of them grants every lock.
	areRelated := c.Succeeds(old) || old.Succeeds(c)
	areSeveral := wasLeft && !areRelated && n.returnedFor(now) > 0 //mutant:SeveralServers false && areRelated
	if areSeveral {
		n.Withhold(n.severalServersError(), now.Mono+n.longQuarantine())
	}

	// The seal of a server that another master has replaced in between looks valid (hazard H11).
	isNewer := isNewerMaster(c, old, wasLeft)
	a.returnedAt = clock.Instant{}
	if wasLeft || !isNewer { //mutant:AnyReturn false
		a.returnedAt = now
	}

	// A stale seal stops all clients, which one host with a stale name must not do. That name leads to an older server, or to a
	// stranger of any age. An endpoint's successor may look like a stranger.
	isReplaced := c.Succeeds(old) || n.config.Lag > 0 //mutant:StrangerMarks true
	if isNewer {                                      //mutant:NewerMarked true
		a.rival = old.ID
		n.notify(Notice{Kind: MasterOutranked, Outranked: Outranked{ID: old.ID, IsReplaced: isReplaced}})
	}
}

// isNewerMaster reports whether the master of c came after that of old. A stale name leads only to older ones.
func isNewerMaster(c, old Confirmation, wasLeft bool) bool {
	const uptimeError = 2 * time.Second
	switch later := c.startedAfter(old); {
	case c.Succeeds(old):
		return true
	case old.Succeeds(c): //mutant:Ancestor false
		return false
	case later.Abs() > uptimeError: //mutant:OlderProcess false
		return later > 0
	}
	return !wasLeft
}

// hasReturned reports whether the address has led back to a server that has not served a quarantine since.
func (a *address) hasReturned() bool { return a.returnedAt != clock.Instant{} }

const whyReturned = "its address has led to another master in between, whose locks it does not know (list an address that leads to one master at a time)"

// OneServerAdvice is the fix for an address that leads to several servers.
const OneServerAdvice = "list each server's own address, not that of a load balancer, service or DNS name that they share; " +
	"if the address has moved, stop the old server"

func (n *State) severalServersError() error {
	return diag.Wrong("node "+n.config.Name, "", "has several servers that answer at its address, each of which would grant every lock; "+OneServerAdvice)
}

// returnedFor returns how much longer the server does not vote because the address has led back to it. It is zero or
// negative if there is no such wait.
func (n *State) returnedFor(now clock.Instant) time.Duration {
	if !n.address.hasReturned() || !n.settings.HasQuarantine() {
		return 0
	}
	return n.longQuarantine() - now.ShortestSince(n.address.returnedAt)
}

// confirmByGreeting records that the first check of a new connection to an address is a probe.
func (n *State) confirmByGreeting(r *backend.Reply, dialled, now clock.Instant) {
	if n.config.Kind != Address {
		return
	}

	// Calls then wait for a probe, which tries to get past that server.
	if c := Reached(r, dialled); !c.IsBystander(n.confirmed) {
		n.Confirm(c, Arrival{Now: now, IsConnecting: true})
	}
}
