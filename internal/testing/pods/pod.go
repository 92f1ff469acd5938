package pods

import (
	"os"
	"strings"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Pod is a server with a volume and a host name. In a Sentinel group it has a sentinel at the same address.
type Pod struct {
	Name, IP         string
	Server, Sentinel *Process

	network                    *Network
	volume                     string
	serverLines, sentinelLines []string
}

// ownIP stands for the pod's address in the settings of its server.
const ownIP = "$POD_IP"

func (n *Network) startPod(name string, settings ...string) *Pod {
	p := &Pod{Name: name, network: n, volume: n.t.TempDir(), serverLines: settings}
	p.StartAt(n.NewIP())
	return p
}

// Stop ends the pod's processes.
func (p *Pod) Stop() {
	if p.Sentinel != nil {
		p.Sentinel.Stop()
	}
	p.Server.Stop()
}

// StartAt starts a stopped pod with its volume and its first settings, and lets its name lead to ip.
func (p *Pod) StartAt(ip string) {
	p.IP = ip
	p.network.Point(p.Name, ip)

	var lines []string
	for _, line := range p.serverLines {
		lines = append(lines, strings.ReplaceAll(line, ownIP, ip))
	}
	p.Server = p.network.startProcess(p.volume, ip, ServerPort, lines)

	if p.sentinelLines != nil {
		p.startSentinel()
	}
}

func (p *Pod) startSentinel() {
	t := p.network.t
	p.Sentinel = p.network.startProcess(t.TempDir(), p.IP, SentinelPort, p.sentinelLines, "--sentinel")

	// A sentinel that got no processor for 2 s would otherwise do nothing for 30 s.
	require.NoError(t, p.Sentinel.Do(t.Context(), "sentinel", "debug", "tilt-period", 2000).Err())
}

// RecreateEmpty starts the pod again at a new address, with an empty volume. Its processes run on in old.
func (p *Pod) RecreateEmpty() (old *Pod) { return p.recreateOn(p.network.t.TempDir()) }

// RecreateFromCopy is [Pod.RecreateEmpty] with a copy of the volume, which has the data and a member's node ID.
func (p *Pod) RecreateFromCopy() (old *Pod) {
	t := p.network.t
	p.Tell("save")

	volume := t.TempDir()
	require.NoError(t, os.CopyFS(volume, os.DirFS(p.volume)))
	return p.recreateOn(volume)
}

func (p *Pod) recreateOn(volume string) *Pod {
	old := *p
	p.volume = volume
	p.StartAt(p.network.NewIP())
	return &old
}

// RevertTo stops a recreated pod, and gives its name back to the processes that have run on.
func (p *Pod) RevertTo(old *Pod) {
	p.Stop()
	*p = *old
	p.network.Point(p.Name, p.IP)
}

// Tell sends a command to the pod's server until it succeeds. A server refuses commands while it loads its data, and
// a Cluster's member those about another that it does not know yet.
func (p *Pod) Tell(command ...any) {
	t := p.network.t
	t.Helper()
	await(t, func(c *assert.CollectT) { require.NoError(c, p.Server.Do(t.Context(), command...).Err()) })
}
