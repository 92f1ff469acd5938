// Package redisproc starts real redis-servers as child processes on loopback,
// for tests, the demo and the benchmark, and breaks them on request. A server
// dies with the process that started it.
package redisproc
