// Package fault names what can go wrong in a chaos run. It makes no fault: package testbed makes those of nodes, and
// package chaos those of clients.
package fault
