package pods

import (
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Settings of the servers.
const (
	saveAtStop = "save 3600 1" // with any such rule, SIGTERM writes the data to the volume
	syncAtOnce = "repl-diskless-sync-delay 0"
)

// Deployment is the pods of one application. It starts settled.
type Deployment struct {
	Pods   []*Pod // masters first
	Settle func() // waits until all pods work together at their present addresses
}

// StartServers starts independent servers.
func (n *Network) StartServers(app string, count int) *Deployment {
	var all []*Pod
	for i := range count {
		all = append(all, n.startPod(HostName(app, i), saveAtStop))
	}

	return awaitSettled(all, func() {
		for _, p := range all {
			p.Tell("ping")
		}
	})
}

// StartPrimary starts a primary, and a replica that follows its name.
func (n *Network) StartPrimary(app string) *Deployment {
	primary := n.startPod(HostName(app, 0), saveAtStop, syncAtOnce)
	replica := n.startPod(HostName(app, 1), saveAtStop, "replicaof "+primary.Name+" "+ServerPort)

	return awaitSettled([]*Pod{primary, replica}, func() {
		await(n.t, func(c *assert.CollectT) {
			require.Contains(c, primary.Server.Info(n.t.Context(), "replication").Val(), "state=online")
		})
	})
}

func awaitSettled(all []*Pod, settle func()) *Deployment {
	settle()
	return &Deployment{all, settle}
}

// Stop stops all pods.
func (d *Deployment) Stop() {
	for _, p := range d.Pods {
		p.Stop()
	}
}
