package pods

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// podNetwork lies outside 127.0.0.0/8. For a Cluster's member in that range, a client also tries its configured hosts,
// which hides a wrong address.
const podNetwork = "10.9.0.1/16"

// The pods and the test's own process have a name server each, so that a name can be stale for clients alone.
const (
	podsNameServer    = "127.0.0.1:53" // the one in resolv.conf
	clientsNameServer = "127.0.0.2:53"
)

// Network has the addresses and names of a test's pods. Its methods, and those of its pods, are for the test's own goroutine.
type Network struct {
	CAFile string // the certificate of all pods; "" without TLS
	// Others join each server that starts from now on.
	Others redistest.Others

	t                   *testing.T
	lastIP              netip.Addr
	forPods, forClients *nameServer
	frozen              []string // names
	keyFile             string
	clientTLS           *tls.Config // nil without TLS
}

// NewNetwork returns a network without pods. A test calls either NewNetwork or [Start], and only once.
func NewNetwork(t *testing.T) *Network {
	t.Helper()
	return newNetwork(t, netip.MustParsePrefix(podNetwork).Addr().String())
}

// newNetwork returns a network whose pods get the addresses after base.
func newNetwork(t *testing.T, base string) *Network {
	t.Helper()
	require.True(t, isIsolated(), "start pods within Isolate")

	// This process runs no other test, so the resolver need not be restored.
	net.DefaultResolver.PreferGo = true
	net.DefaultResolver.Dial = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, clientsNameServer)
	}

	return &Network{
		t: t, lastIP: netip.MustParseAddr(base),
		forPods: startNameServer(t, podsNameServer), forClients: startNameServer(t, clientsNameServer),
	}
}

// HostName returns the name of an application's pod i.
func HostName(app string, i int) string { return fmt.Sprintf("%s%d.test", app, i) }

// NewIP returns an address that no pod has had.
func (n *Network) NewIP() string {
	n.lastIP = n.lastIP.Next()
	return n.lastIP.String()
}

// Point lets a host name lead to an address.
func (n *Network) Point(name, ip string) {
	addr := netip.MustParseAddr(ip)
	n.forPods.addresses.Store(name, addr)
	if !slices.Contains(n.frozen, name) {
		n.forClients.addresses.Store(name, addr)
	}
}

// FreezeNames gives the test's own process the present addresses of these names until [Network.RefreshNames], as a DNS
// cache does. The pods see every change at once.
func (n *Network) FreezeNames(names ...string) { n.frozen = names }

// RefreshNames ends [Network.FreezeNames].
func (n *Network) RefreshNames() {
	n.frozen = nil
	for name, addr := range n.forPods.addresses.Range {
		n.forClients.addresses.Store(name, addr)
	}
}
