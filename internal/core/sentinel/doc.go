// Package sentinel finds the server that votes for a Sentinel group, or behind an address that
// fails over.
//
// A [Watch] stands between a voter and its group. Before each connection, and once a second while calls
// go to the group or leases are held, it asks all sentinels at once, over connections that stay. The master is the one that a majority of them names: a
// single one may be on the wrong side of a cut. When they name another one, or fall silent for too long,
// the connection to the old master is dropped. A [View] counts what they say, without connection or clock.
//
// An address that fails over, as the primary endpoint of a managed Redis, has no sentinels. It is asked in
// their place: where a new connection leads to is what the one and only sentinel would say. A connection
// to each server is kept, since it is the only way to one that the address has left.
//
// This package does not decide whether the master's answers count: package node does.
package sentinel
