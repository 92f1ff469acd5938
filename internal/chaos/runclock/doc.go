// Package runclock is the clock that all processes of a chaos run share, so that their histories can be compared.
// Start at [Clock].
package runclock
