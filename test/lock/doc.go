// Package lock tests what a Locker does, one file for each feature: waiting, renewal, fencing tokens,
// hand-overs, tickets and the rest. Most tests run on in-memory nodes in virtual time, some on real servers.
package lock
