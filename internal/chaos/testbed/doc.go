// Package testbed starts the servers of a chaos run or connects to a user's, puts proxies before them, and makes the
// faults of nodes. A [Spec] tells it what to start: it knows no scenario, schedule or client. Start at [New].
//
// A member is the part of a testbed that a fault can break: a node, which has one vote, or a shard of a user's Cluster.
// A side is the set of proxies that some clients share.
//
// # Files
//
//   - Setup: spec.go says what to start, and testbed.go starts and ends it. deploy.go, group.go, shard.go, endpoint.go
//     and usernodes.go have the deployments.
//   - Connections: route.go leads the clients through the proxies, and direct.go the test itself past them. secrets.go
//     keeps passwords out of what is shown.
//   - Faults: apply.go makes and undoes them, with maintenance.go, evict.go and command.go.
//   - Keys: keynames.go tells a lock's keys from others, and leftovers.go finds those that outlast the clients.
package testbed
