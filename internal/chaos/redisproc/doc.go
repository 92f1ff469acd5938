// Package redisproc starts real redis-servers as child processes on loopback,
// for tests, the demo and the benchmark, and breaks them on request. A server
// dies with the process that started it.
//
// A [Server] is one process. A [Group] is a master with its replicas and sentinels,
// and a [Cluster] is a Redis Cluster. Both have settled when their servers agree on
// the masters and the replicas are in sync.
package redisproc
