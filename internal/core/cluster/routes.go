package cluster

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/hedge"
)

// This file finds an address at which this client reaches a member. go-redis dials the IP address or the host name,
// whichever CLUSTER SLOTS shows, and replaces a loopback address or a missing one with the host that it has asked. A user's
// ACL need not allow CLUSTER SLOTS, and a client need not reach what that prefers. So all these addresses are tried, and the
// node ID shows which of them leads to the member. Outside this file a member has one address, the one that the view shows.
// That has its IP address, or its host name if TLS certificates need that (Cluster.NeedsHostnames).

// route is what a member announces of itself.
type route struct {
	id    string
	addrs [2]string // with its IP address and with its host name; the same twice if it has no name

	hasOwnPort bool // its port tells it apart from the other members
}

// routes remembers how to reach the members, by their addresses in a view. The zero value is ready for use.
type routes struct {
	mu        sync.Mutex
	announced map[string]route
	reached   map[string]string // the address that last led to the member

	// lastResorts has the address at which a member has answered, if the one that it announces may be out of date. The only
	// master of a Cluster is a majority by itself, so no other member corrects that.
	lastResorts map[string]string
}

// learn adds the routes that v shows.
func (r *routes) learn(v *mergedView) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.announced == nil {
		r.announced = make(map[string]route)
		r.reached = make(map[string]string)
		r.lastResorts = make(map[string]string)
	}
	maps.Copy(r.announced, v.routes)

	for _, a := range v.answered {
		switch member := v.listings[a.id].addr; {
		case !v.isDisputed(a):
			delete(r.lastResorts, member)
		case a.askedAt != member:
			r.lastResorts[member] = a.askedAt
		}
	}
}

// has reports whether a view has shown a member at addr.
func (r *routes) has(addr string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, ok := r.announced[addr]
	return ok
}

// keepOnly forgets the members that v does not show.
func (r *routes) keepOnly(v *mergedView) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.announced, func(addr string, _ route) bool { return v.routes[addr] == route{} })
	maps.DeleteFunc(r.reached, func(addr, _ string) bool { return v.routes[addr] == route{} })
	maps.DeleteFunc(r.lastResorts, func(addr, _ string) bool { return v.routes[addr] == route{} })
}

func (r *routes) recordReached(member, addr string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reached[member] = addr
}

// candidates are the addresses that may lead to a member.
type candidates struct {
	id         string   // the member's node ID
	addrs      []string // the most likely one first
	lastResort string   // for when addrs[0] has failed; may be ""
}

func (c candidates) hasChoice() bool { return len(c.addrs) > 1 || c.lastResort != "" }

// candidates returns the candidates of a member. A configured address (one of given), or one that no view has shown, is
// its own only candidate, and has no node ID.
func (r *routes) candidates(member string, given []string) candidates {
	r.mu.Lock()
	defer r.mu.Unlock()

	known, ok := r.announced[member]
	if !ok || slices.Contains(given, member) {
		return candidates{addrs: []string{member}}
	}

	all := []string{cmp.Or(r.reached[member], member), known.addrs[0], known.addrs[1]}
	// A configured host may run a member that announces a loopback address, or be a load balancer with a port for each
	// member. Other members get no such candidate, since a choice costs a round trip.
	ip, port, _ := net.SplitHostPort(known.addrs[0])
	for _, addr := range given {
		host, _, _ := net.SplitHostPort(addr)
		mayRunThere := isLoopback(ip) && !isLoopback(host)
		if mayRunThere || known.hasOwnPort {
			all = append(all, net.JoinHostPort(host, port))
		}
	}

	// Remove duplicates, and keep the order.
	c := candidates{id: known.id, lastResort: r.lastResorts[member]}
	for _, addr := range all {
		if !slices.Contains(c.addrs, addr) {
			c.addrs = append(c.addrs, addr)
		}
	}
	return c
}

func isLoopback(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }

// open makes one attempt to connect to the member. ctx must have overtime. The link may lead to another server, so a
// caller that needs this member has to verify it.
func (m *member) open(ctx context.Context) (*link, error) {
	o := m.owners
	c := o.routes.candidates(m.addr, o.Cluster.Addrs)
	if !c.hasChoice() {
		return m.openAt(ctx, m.addr)
	}

	l, err := m.openAny(ctx, c)
	if !errors.Is(err, errOtherServer) {
		return l, err
	}

	// Fall back to whoever answers: a proxy, a Cluster that was created anew, or a server that will say why it refuses
	// CLUSTER NODES. Best effort would also lock there, so it does that only at the member's own address.
	if o.takesProxies && c.addrs[0] != m.addr {
		return nil, err
	}
	return m.openAt(ctx, c.addrs[0])
}

// openAny returns the first link that reaches the member, or else the error of the first candidate. The others are
// tried when that one has failed, or has had a head start.
func (m *member) openAny(ctx context.Context, c candidates) (*link, error) {
	o := m.owners
	addrs := c.addrs
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	type offer struct {
		link *link
		take func() bool // a link that is not taken is closed
	}
	poll := hedge.NewPoll(ctx, &o.wg, len(addrs)+1, func(request context.Context, addr string) (offer, error) {
		l, err := m.openTo(request, c.id, addr)
		if err != nil {
			return offer{}, err
		}
		return offer{l, context.AfterFunc(ctx, l.close)}, nil
	})

	// The head start usually saves the connections to the other addresses. It is short, so that those can still answer
	// within the node timeout if the first address is silent.
	var failure error
	wait := o.timeout / 4
	poll.Ask(addrs[:1])
	for {
		a, answered := poll.Next(clock.After(wait))
		if a.Value.link != nil {
			isTaken := a.Value.take()
			if isTaken {
				o.routes.recordReached(m.addr, a.Addr)
				return a.Value.link, nil
			}
		}
		if ctx.Err() != nil {
			return nil, diag.ErrClosed
		}

		if a.Addr == addrs[0] {
			failure = a.Err
		}
		if failure != nil && c.lastResort != "" {
			poll.Ask([]string{c.lastResort})
		}

		// From here on, wait only limits how long callers are kept from the error of addrs[0]; the dials go on. It
		// exceeds the timeout of one request, since openTo makes several.
		poll.Ask(addrs) // skips the addresses that were asked already
		wait = 2 * o.timeout
		if poll.IsOver() {
			return nil, failure
		}

		// A dial that waits for a silent name server counts as on time for longer than callers wait. So the other
		// addresses also count as late once wait has passed.
		othersLate := !answered || !poll.IsOnTime()
		if failure != nil && othersLate {
			hedge.ReportLate(ctx, failure)
		}
	}
}

// openTo connects to addr, and returns errOtherServer unless the member with the node ID id answers there.
func (m *member) openTo(ctx context.Context, id, addr string) (*link, error) {
	l, err := m.openAt(ctx, addr)
	if err != nil {
		return nil, err
	}

	r, _, err := m.awaitSender(ctx, l)
	if err == nil && !r.isFrom(id) {
		err = errOtherServer
	}
	if err != nil {
		l.close()
		return nil, err
	}
	return l, nil
}

// Dial opens a connection to a master, apart from the shared link. It is for scanning the master's keys.
func (o *Owners) Dial(ctx context.Context, master BucketOwner, timeout time.Duration) (backend.Conn, error) {
	addr, err := o.reachableAddr(ctx, master)
	if err != nil {
		return nil, err
	}
	conn, err := o.Cluster.Wire.Dial(ctx, addr, timeout)
	if err != nil || o.testMode {
		return conn, err
	}

	// The name may have moved since the link was opened. SCAN is never redirected, so another server would just show
	// none of the master's keys.
	var r [1]backend.Reply
	err = hedge.Call(ctx, conn, timeout, nodesCalls(), r[:])
	if err == nil {
		err = o.senderError(peer{master.ID, master.Addr}, newNodesReply(r[0].Value), r[0].Err)
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// reachableAddr returns the address over which the shared link has reached a master, and connects if necessary.
func (o *Owners) reachableAddr(ctx context.Context, master BucketOwner) (string, error) {
	m := o.retain(master.Addr)
	defer o.release(m)

	l, _, err := m.connect(ctx)
	if err != nil {
		return "", err
	}

	// A successful dial has put its address first.
	return o.routes.candidates(master.Addr, o.Cluster.Addrs).addrs[0], m.verify(ctx, l, master.ID)
}
