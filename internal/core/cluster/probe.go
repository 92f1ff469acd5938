package cluster

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/locate"
)

// This file finds out where the configured addresses lead now. Lookups do not show that, since they keep their links.

// PlanProbe is [locate.Home.PlanProbe] for the Cluster.
func (o *Owners) PlanProbe(interval time.Duration) (delay time.Duration, isDue bool) {
	// Without a majority, the probe also closes the links that keep the client from following to a new Cluster.
	if o.published.Load() == nil {
		return 0, true
	}
	return o.home.PlanProbe(interval, o.patience.Crowd())
}

// Probe opens a new connection to each configured address, and returns those that lead to another Cluster.
func (o *Owners) Probe(ctx context.Context) []string {
	if o.testMode {
		return nil // miniredis must not be asked (double.go)
	}

	strangers := o.home.Probe(ctx, locate.Prober{
		Configured: o.Cluster.Addrs,
		Ask:        o.probeAddress,
		LookUp:     func(ctx context.Context) { _, _ = o.freshView(ctx) }, // the buckets report a failure
		Disconnect: o.disconnect,
	})

	// Without a majority, an open link to what is left of the Cluster must not make its name seem to lead there still.
	if o.published.Load() == nil {
		o.disconnect(strangers)
	}
	return strangers
}

// disconnect closes the links to addrs.
func (o *Owners) disconnect(addrs []string) {
	o.mu.Lock()
	defer o.mu.Unlock()

	for _, addr := range addrs {
		if m := o.members[addr]; m != nil {
			m.disconnect()
		}
	}
}

// probeAddress returns the members of the Cluster to which addr leads.
func (o *Owners) probeAddress(ctx context.Context, addr string) (locate.Members, error) {
	members, err := o.fetchMembers(ctx, addr)
	if err != nil || !o.takesProxies || o.home.Includes(members) {
		return members, err
	}

	// Best effort accepts a proxy that makes up the IDs. Unlike another Cluster, that shows different ones each time.
	again, err := o.fetchMembers(ctx, addr)
	if !again.Overlaps(members) {
		return locate.Members{}, err
	}
	return members, nil
}

// fetchMembers returns the members that the server at addr shows on a new connection.
func (o *Owners) fetchMembers(ctx context.Context, addr string) (locate.Members, error) {
	conn, err := o.Cluster.Wire.Dial(ctx, addr, o.timeout)
	if err != nil {
		return nil, err
	}
	defer conn.Close()

	var r [1]backend.Reply
	if err := hedge.Call(ctx, conn, o.timeout, nodesCalls(), r[:]); err != nil {
		return nil, err
	}
	return membersIn(r[0].Value), r[0].Err
}

// IsAbandoned is [locate.Home.IsAbandoned] for the Cluster.
func (o *Owners) IsAbandoned() bool { return o.home.IsAbandoned() }
