// Package token creates and parses the strings that represent a lease.
//
// A token is the value stored at a lock's key. Each attempt has a new one, so a late delete cannot hit the next holder.
// A token also contains its creation time, which is informational: no vote depends on it. It has ended once its attempt has
// failed or its lease is over. Only with package redsync can a program choose the token ([ByValue]).
//
// A [Ticket] carries a token from one process, the giver, to another, which redeems it. A checksum detects corruption.
//
// A [Token] has the value, the keys and the flags that an attempt shares with the nodes' pipelines, which send the
// calls to each server in batches.
//
// The max TTL is the longest time for which a holder trusts the nodes' answers. A long key has a higher TTL than that.
//
// This package contacts no node, and does not know whether a token holds a lock.
package token
