// Package sentinel finds the current master of a Sentinel group, or of an endpoint: an address that fails over, such as
// the primary endpoint of a managed Redis.
//
// A [Group] holds the configuration. Each Locker has its own [Watch] of the group, which is the dialer of the group's
// [node.Voter].
//
// # How a failover is noticed
//
// Start at [Watch.Master] in watch.go. It queries all sentinels concurrently, over connections that last some seconds, and accepts
// the master that a majority of them reports, since a single sentinel may be on the wrong side of a partition. A mergedView
// counts the replies. Master is called before each connection, when a sentinel publishes +switch-master, and once a
// second while calls are sent to the group or leases are held.
//
// The majority must also agree on the process at that address, since a host name can move (process.go).
//
// Master passes its result to the voter. If the master has changed, the voter drops its connection, and uses
// [Watch.Retired] to find out whether the old master has stepped down. If no majority confirms the master for
// [node.ConfirmationTTL], its answers stop counting.
//
// # Endpoints
//
// An endpoint has no sentinels, so it is treated as a group with one: a lookup opens a new connection, and reports the
// run_id of the server that answers (endpoint.Ask in endpoint.go). A new run_id counts as a failover. One connection
// to each server is kept, because the address no longer leads to a server once it has been replaced. A server with a
// silent replica is not confirmed, since that replica may have been promoted.
//
// The address of a plain node gets the same probe from an [Address], without that rule.
//
// # Failover clients
//
// A go-redis failover client hides its sentinels. Its Watch hears them announce themselves on the master (hello.go), and
// then asks them like any others (search.go).
//
// Package node decides whether the master's answers count, and quarantines a new master. See "How a failover is
// noticed" in internal/core/node/doc.go.
package sentinel
