// Package pods runs Redis as Kubernetes does: in pods that keep their host names, and change their addresses.
//
// The pods are processes on the loopback device. The test runs in namespaces of its own, where it is the name server, so the
// machine's names and ports are left alone. That needs Linux and root.
//
// [Start] runs a Sentinel group as charts do: three pods, each with a server and a sentinel, which know each other by host
// names. A pod that is replaced keeps its name, and gets a new address and no data.
//
//	testmain.Long(t)
//	pods.Isolate(t, func() {
//		g := pods.Start(t)
//		old := g.Pods[0] // the master
//		g.Replace(0)     // old runs on until old.Stop, but its name leads to the new g.Pods[0]
//	})
//
// A [Network] runs several deployments of any kind, also with TLS. Their pods have volumes, and return where the test says.
//
//	n := pods.NewNetwork(t)
//	c := n.StartCluster("ours", pods.ClusterShape{Masters: 3})
//	c.Pods[0].Stop()
//	c.Pods[0].StartAt(n.NewIP())
//	c.Settle()
package pods
