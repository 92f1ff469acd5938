// Package sentinel finds the current master of a Sentinel group, or behind an address.
//
// A [Group] holds the configuration. Each Locker has its own [Watch] of the group, which is the dialer of the group's
// [node.Voter]. The Watch only tells the voter what it finds. Package trust decides whether the master's answers count; see
// "What makes an answer a vote" in internal/core/trust/doc.go.
//
// # Words
//
//   - A lookup asks the sentinels for the master.
//   - The roster lists the sentinels that a lookup asks first, the seeds. It discovers others in their replies.
//   - A stray is a sentinel that may have started apart from its group, with a master of its own.
//   - A witness is the report of a sentinel that is known to be of the client's group.
//   - A spare is a kept connection to a server behind an address.
//
// Package trust defines confirmations, probes, terms, inquiries and the kinds of node, package locate strangers, and package
// hedge late requests and overtime. Hazards (H12) are listed in docs/design/guards.md.
//
// # Lookups
//
// Start at [Watch.Master] in master.go. It queries all sentinels concurrently (lookup.go), over connections that last some
// seconds (report.go). It accepts the master that a majority of them reports (view.go), since a single sentinel may be on
// the wrong side of a partition. The majority must also agree on the process at that address, since a host name can move
// (process.go). The reports of strangers do not count (strangers.go).
//
// Master is called before each connection, and when a sentinel publishes +switch-master. It is also called once a second
// while calls are sent to the group or leases are held, and for about one quarantine after a sentinel has disconnected
// (announcements.go).
//
// Master passes its result to the voter, with the time at which the lookup began. The result's Age is how long a majority
// has known that master, and is clock.Longest, for "always", where no real sentinel is asked. After a change of the master,
// [Watch.HasSteppedDown] and [Watch.Peers] query the old one for the voter.
//
// # Addresses
//
// An [Address] looks up the master with a new connection, a probe (address.go). It keeps one connection to each server, because
// the address no longer leads to a server once that has been replaced (spares.go, replaced.go).
//
// # Failover clients
//
// A go-redis failover client hides its sentinels. Its Watch hears them announce themselves on the master (hello.go), and
// then asks them like any others (search.go).
package sentinel
