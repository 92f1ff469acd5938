// Package memnode is a Redis master in memory: it answers the calls of package
// backend as redis-server 7.0 does with the scripts of this module, and has the
// faults that tests, the demo and the simulator want. A differential test in
// package redisconn holds it equal to a real server.
//
// This package knows nothing of leases, votes or majorities.
package memnode
