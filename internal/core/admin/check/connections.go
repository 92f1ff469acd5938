package check

import (
	"fmt"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// checkConnections warns about a server that uses at least 90% of maxclients.
func checkConnections(r *Report, f *backend.Facts, kind trust.Kind) {
	if f.MaxClients == 0 || 10*f.Clients < 9*f.MaxClients {
		return
	}

	then := "no client can connect or reconnect"
	if kind == trust.Address {
		then = "it stops voting within seconds, also for leases that are held, since only a new connection shows where its address leads"
	}
	r.add(Warning, fmt.Sprintf("it has %d of at most %d connections (maxclients): at the limit %s", f.Clients, f.MaxClients, then),
		"raise maxclients, or close unused connections")
}
