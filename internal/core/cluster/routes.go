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
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/hedge"
)

// This file finds an address at which this client reaches a member. go-redis dials the IP address or the host name,
// whichever CLUSTER SLOTS shows, and replaces a loopback address with the host that it has asked. A user's ACL need not
// allow CLUSTER SLOTS, and a client need not reach what that prefers. So all these addresses are tried, and the node ID
// shows which of them leads to the member. Outside this file a member has one address, the one that the view shows.
// That has its IP address, or its host name if TLS certificates need that (Cluster.NeedsHostnames).

// route is what a member announces of itself.
type route struct {
	id    string
	addrs [2]string // with its IP address and with its host name; the same twice if it has no name
}

// routes remembers how to reach the members, by their addresses in a view. The zero value is ready for use.
type routes struct {
	mu        sync.Mutex
	announced map[string]route
	reached   map[string]string // the address that last led to the member
}

// learn adds the routes that v shows.
func (r *routes) learn(v *mergedView) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.announced == nil {
		r.announced = make(map[string]route)
		r.reached = make(map[string]string)
	}
	maps.Copy(r.announced, v.routes)
}

// keepOnly forgets the members that v does not show.
func (r *routes) keepOnly(v *mergedView) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.announced, func(addr string, _ route) bool { return v.routes[addr] == route{} })
	maps.DeleteFunc(r.reached, func(addr, _ string) bool { return v.routes[addr] == route{} })
}

func (r *routes) recordReached(member, addr string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reached[member] = addr
}

// candidates returns the member's node ID and the addresses that may lead to it, the most likely one first. A
// configured address (one of given), or one that no view has shown, is its own only candidate, and id is then "".
func (r *routes) candidates(member string, given []string) (id string, addrs []string) {
	r.mu.Lock()
	defer r.mu.Unlock()

	known, ok := r.announced[member]
	if !ok || slices.Contains(given, member) {
		return "", []string{member}
	}

	all := []string{cmp.Or(r.reached[member], member), known.addrs[0], known.addrs[1]}
	// A member that announces a loopback address may run on one of the configured hosts.
	if ip, port, _ := net.SplitHostPort(known.addrs[0]); isLoopback(ip) {
		for _, addr := range given {
			if host, _, _ := net.SplitHostPort(addr); !isLoopback(host) {
				all = append(all, net.JoinHostPort(host, port))
			}
		}
	}

	// Remove duplicates, and keep the order.
	for _, addr := range all {
		if !slices.Contains(addrs, addr) {
			addrs = append(addrs, addr)
		}
	}
	return known.id, addrs
}

func isLoopback(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }

var errOtherServer = errors.New("the address does not lead to the member of the Cluster that announces it")

// dial connects to the member. ctx must have overtime.
func (m *member) dial(ctx context.Context) (backend.Conn, error) {
	o := m.owners
	if id, addrs := o.routes.candidates(m.addr, o.Cluster.Addrs); len(addrs) > 1 {
		conn, err := m.dialAny(ctx, id, addrs)
		if addrs[0] != m.addr || !errors.Is(err, errOtherServer) {
			return conn, err
		}
		// Fall back to the member's own address, unchecked. A proxy may answer there, or a server that will say why it
		// refuses CLUSTER NODES.
	}
	return o.Cluster.Wire.Dial(ctx, m.addr, o.timeout)
}

// dialAny returns the first connection that reaches the member with the node ID id, or else the error of addrs[0]. The
// other addresses are tried when that one has failed, or has had a head start.
func (m *member) dialAny(ctx context.Context, id string, addrs []string) (backend.Conn, error) {
	o := m.owners
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	type offer struct {
		conn backend.Conn
		take func() bool // a connection that is not taken is closed
	}
	poll := hedge.NewPoll(ctx, &o.wg, len(addrs), func(request context.Context, addr string) (offer, error) {
		conn, err := o.dialNode(request, id, addr)
		if err != nil {
			return offer{}, err
		}
		return offer{conn, context.AfterFunc(ctx, conn.Close)}, nil
	})

	// The head start usually saves the connections to the other addresses. It is short, so that those can still answer
	// within the node timeout if the first address is silent.
	var failure error
	wait := o.timeout / 4
	poll.Ask(addrs[:1])
	for {
		a, answered := poll.Next(time.After(wait))
		if a.Value.conn != nil {
			isTaken := a.Value.take()
			if isTaken {
				o.routes.recordReached(m.addr, a.Addr)
				return a.Value.conn, nil
			}
		}
		if ctx.Err() != nil {
			return nil, diag.ErrClosed
		}

		if a.Addr == addrs[0] {
			failure = a.Err
		}

		// From here on, wait only limits how long callers are kept from the error of addrs[0]; the dials go on. It
		// exceeds the timeout of one request, since dialNode makes several.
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

// dialNode connects to addr, and returns errOtherServer unless the member with the node ID id answers there.
func (o *Owners) dialNode(ctx context.Context, id, addr string) (backend.Conn, error) {
	conn, err := o.Cluster.Wire.Dial(ctx, addr, o.timeout)
	if err != nil {
		return nil, err
	}

	var r [1]backend.Reply
	err = hedge.Call(ctx, conn, o.timeout, []backend.Call{{Op: backend.Members}}, r[:])
	if err != nil {
		conn.Close()
		return nil, err
	}

	// Members may share a host name, which may then lead to an old master while a majority confirms its successor
	// (hazard H12).
	var v mergedView
	err = v.learn(addr, r[0].Value)
	if err != nil || !slices.Contains(v.answered, id) { //mutant:AnyMember v.answered == nil
		conn.Close()
		return nil, errOtherServer
	}
	return conn, nil
}

// Dial opens a connection, apart from the shared link, to the member that has the given address in a view. It is for
// scanning a master's keys.
func (o *Owners) Dial(ctx context.Context, member string, timeout time.Duration) (backend.Conn, error) {
	addr, err := o.reachableAddr(ctx, member)
	if err != nil {
		return nil, err
	}
	return o.Cluster.Wire.Dial(ctx, addr, timeout)
}

// reachableAddr returns the address that leads to a member. If there are several, it connects in order to find out.
func (o *Owners) reachableAddr(ctx context.Context, member string) (string, error) {
	if _, addrs := o.routes.candidates(member, o.Cluster.Addrs); len(addrs) == 1 {
		return member, nil
	}

	m := o.retain(member)
	defer o.release(m)
	_, _, err := m.connect(ctx)
	// A successful dial has put its address first.
	_, addrs := o.routes.candidates(member, o.Cluster.Addrs)
	return addrs[0], err
}
