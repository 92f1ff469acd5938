// Package memnode is an in-memory Redis master, with the faults that tests and the demo need.
//
// It has the few commands that the lock uses (commands.go), and runs the lock's own scripts on gopher-lua (lua.go). Every
// call passes through the encoder and the decoder of package redisconn (exec.go). So a new script needs no change here, if
// it keeps to the rules of package scripts.
// The differential tests of package redisconn compare the commands and the interpreter with a real server.
//
// The exported methods of [Node] lock Node.mu, and the unexported ones require it to be held.
//
// This package knows nothing about leases, votes or majorities.
package memnode
