package chaos

import (
	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/wire"
)

// recordTraffic records the requests and replies at the proxies of a scenario, for the story of a violation and to
// learn which keys the clients ask for. Under random faults clients share proxies, so a request has no known sender.
func (r *run) recordTraffic() {
	if r.c.scenario == nil {
		return
	}

	r.traffic = wire.NewRecorder(wire.Options{Origin: r.clock.Zero(), Secrets: r.testbed.Secrets, KeysOnly: r.testbed.HasUserNodes})

	for client := range r.c.Clients {
		for server, m := range r.testbed.Members {
			open := func() faultproxy.Tap {
				// The name is looked up for each connection, since a client's process may have been replaced.
				if p := r.clients.current(client); p != nil {
					return r.traffic.Open(p.name, server)
				}
				return nil
			}
			m.Proxies.OnSide(r.c.sideOf(client), func(p *faultproxy.Proxy) { p.SetTap(open) })
		}
	}
}

// requestedNames returns the arguments of the clients' requests to a member.
func (r *run) requestedNames(member int) (names []string) {
	for _, p := range r.clients.processes() {
		names = append(names, r.traffic.Arguments(p.name, member)...)
	}
	return names
}
