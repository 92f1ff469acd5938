package sim

import "time"

// This file is the groups whose sentinels change their mind, or lose it.

const (
	// Flapped is a master that was stopped, replaced, and is named again before anybody told
	// it that it is none: it has its old data, under its old replication id.
	Flapped = "old master of a group named again"
	// Forgotten is a failover, after which all sentinels of the group are made anew: the
	// config epoch begins again.
	Forgotten = "sentinels of a group made anew"
)

// flap replaces the masters of groups, all at the same time, and takes them back when
// their successors have granted leases.
func (w *World) flap(which []int) {
	lag, elect := w.upTo(w.set.TTL), w.upTo(3*time.Second)
	reign, back := w.set.Q+w.set.Lag+w.upTo(5*time.Second), w.upTo(w.set.TTL/2)
	for _, i := range which {
		w.happens(Flapped, "group", i)
		g := w.groups[i]
		g.busy = true
		copied := g.servers[g.serves].Snapshot()
		w.trouble[i] = max(w.trouble[i], w.now+lag+elect+reign+back+20*time.Second+w.unsure(i))
		w.then(lag, func() {
			w.lose(g)
			w.then(elect, func() {
				w.name(i, 1-g.old)
				w.Nodes[i].TakeOver(copied)
				w.then(reign, func() {
					w.lose(g)
					w.then(back, func() {
						w.name(i, 1-g.old)
						w.then(w.upTo(10*time.Second), func() { w.depose(g, g.servers[g.old], g.says[0]) })
					})
				})
			})
		})
	}
}

// lose lets nobody reach the master of a group any more. It is not restarted.
func (w *World) lose(g *group) {
	g.old, g.lost = g.serves, true
}

// name makes a server the master for all sentinels of group i.
func (w *World) name(i, server int) {
	g := w.groups[i]
	now := said{server, g.says[0].epoch + 1, w.now}
	w.Note("group %d has server %d, epoch %d", i, now.server, now.epoch)
	g.serves, w.Nodes[i] = server, g.servers[server]
	w.revived[i] = w.now
	for k := range g.says {
		g.says[k] = now
	}
}

// forget is a failover by hand, and the end of what the sentinels knew.
func (w *World) forget(i int) {
	w.happens(Forgotten, "group", i)
	w.failover(i, switched, nil)
	w.then(w.upTo(30*time.Second), func() {
		for k := range w.groups[i].says {
			w.groups[i].says[k].epoch, w.groups[i].says[k].since = 0, w.now
		}
	})
}
