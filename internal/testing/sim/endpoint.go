package sim

import "time"

// This file is groups that have an address in place of sentinels: it leads to whichever
// server was promoted last, for some clients later than for others.

// lateMost is how much later that is at most. Beyond node.ConfirmationTTL, the lock's patience with an
// address, an old master has to stop by itself.
const lateMost = 5 * time.Second

// Endpoint says whether the groups have an address in place of sentinels.
func (w *World) Endpoint() bool { return w.set.Endpoint }

// Leads is the server of vote i to which the address leads client c.
func (w *World) Leads(c, i int) int {
	g := w.groups[i]
	if g.on(c) == oldSide || c < len(g.late) && w.now < g.late[c] && !w.calm {
		return g.old
	}
	return g.serves
}

// lead lets the address lead to the server that was promoted just now.
func (w *World) lead(g *group) {
	if !w.set.Endpoint {
		return
	}
	g.late = make([]time.Duration, len(w.clients))
	for c := range g.late {
		g.late[c] = w.now + w.upTo(lateMost)
	}
}
