// Package token makes and reads the texts that stand for a lease.
//
// A token is the value at a lock's key. It is new for each attempt, so a delete that comes late cannot
// hit the next holder. It also says when it was made. That is for people to read: nothing is decided
// by it. A [Ticket] carries a token to another process, with a checksum against damage on the way.
// Only the tokens of package redsync may be chosen by a program ([ByValue]).
//
// This package asks no node, and does not know whether a token stands anywhere.
package token
