// Package pods runs a Sentinel group as Kubernetes charts do: three pods, each with a server and a sentinel, which know
// each other by host names. A pod that is replaced keeps its name, and gets a new address and no data.
//
// The pods are processes on loopback addresses. The test runs in namespaces of its own, where it is the name server, so the
// machine's names and ports are left alone. That needs Linux and root.
//
//	testmain.Long(t)
//	pods.Isolate(t, func() {
//		g := pods.Start(t)
//		old := g.Pods[0] // the master
//		g.Replace(0)     // old runs on until old.Stop, but its name leads to the new g.Pods[0]
//	})
package pods
