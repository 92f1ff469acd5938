package chaos

import (
	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/wire"
)

// recordTraffic taps the proxies of a scenario. Under random faults clients share proxies, so a request has no known sender.
func (r *run) recordTraffic() {
	if r.c.scenario == nil {
		return
	}
	origin := r.clock.at.Add(-r.clock.of(r.clock.at))
	r.traffic = wire.NewRecorder(wire.Options{Origin: origin, Secrets: r.field.secrets, KeysOnly: r.field.theirs})

	for client := range r.c.Clients {
		for server, m := range r.field.members {
			open := func() faultproxy.Tap {
				if p := r.fleet.current(client); p != nil {
					return r.traffic.Open(p.name, server)
				}
				return nil
			}
			m.ways.onSide(r.c.sideOf(client), func(p *faultproxy.Proxy) { p.SetTap(open) })
		}
	}
}
