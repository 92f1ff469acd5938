// Package cli implements the redlock command. [Run] takes the arguments, the environment and the three standard
// streams, and returns an exit code.
package cli
