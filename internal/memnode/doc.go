// Package memnode is an in-memory model of a Redis master. It answers the calls of package backend as redis-server 7.0
// does with the scripts of this module, and can inject the faults that tests, the demo and the simulator need. A
// differential test in package redisconn checks that it behaves like a real server.
//
// The exported methods of [Node] lock Node.mu. Most unexported ones model a script or a command, and require it to be held.
//
// This package knows nothing about leases, votes or majorities.
package memnode
