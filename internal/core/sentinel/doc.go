// Package sentinel finds the current master of a Sentinel group, or of an endpoint: an address that fails over, such as
// the primary endpoint of a managed Redis.
//
// A [Group] holds the configuration. Each Locker has its own [Watch] of the group, which is the dialer of the group's
// [node.Voter].
//
// # Words
//
//   - The voter has the connection to the master, and decides whether the master's answers count as votes.
//   - A lookup asks the sentinels for the master. Each success confirms that master to the voter for some seconds.
//   - The roster lists the sentinels that a lookup asks first, the seeds. It discovers others in their replies.
//   - A stray is a sentinel that may have started apart from its group, with a master of its own.
//   - A stranger is a sentinel of another deployment. Its reports do not count (strangers.go). A witness is the report of
//     one that is known to be ours.
//   - A probe is a new connection that shows where an address leads. A plain node is an address that the user has not
//     declared to fail over.
//   - A request is late after the node timeout. With overtime it then goes on, although its caller fails (package hedge).
//   - The seal is the key by which clients know that a server has lost no locks. A stale seal starts a quarantine, in
//     which the server does not vote. The term is the count of failovers that is stored with the seal.
//
// Watch.follower holds the master that a majority last reported. Its Age is how long they have known it as the master,
// and is clock.Longest, for "always", where no real sentinel is asked.
//
// Hazards (H12) are listed in docs/design/guards.md.
//
// # How a failover is noticed
//
// Start at [Watch.Master] in watch.go. It queries all sentinels concurrently, over connections that last some seconds,
// and accepts the master that a majority of them reports, since a single sentinel may be on the wrong side of a
// partition. A mergedView counts the replies. Master is called before each connection, and when a sentinel publishes
// +switch-master. It is also called once a second while calls are sent to the group or leases are held, and for about
// one quarantine after a sentinel has disconnected.
//
// The majority must also agree on the process at that address, since a host name can move (process.go).
//
// Master passes its result to the voter. If the master has changed, the voter drops its connection, and uses
// [Watch.HasSteppedDown] to find out whether the old master has stepped down. If no majority confirms the master for
// [trust.ConfirmationTTL], its answers stop counting.
//
// # Endpoints
//
// An endpoint has no sentinels, so it is treated as a group with one: a lookup opens a new connection, and reports the
// run_id of the server that answers (endpoint.Ask in endpoint.go). A new run_id counts as a failover. One connection
// to each server is kept, because the address no longer leads to a server once it has been replaced. A server with a
// silent replica is not confirmed, since that replica may have been promoted.
//
// The address of a plain node gets the same probe from an [Address], without the rule about silent replicas.
//
// # Failover clients
//
// A go-redis failover client hides its sentinels. Its Watch hears them announce themselves on the master (hello.go), and
// then asks them like any others (search.go).
//
// Package node decides whether the master's answers count, and quarantines a new master. See "How a failover is
// noticed" in internal/core/node/doc.go.
package sentinel
