// Package fencing finds the number of a lease, which is above that of every lease before it.
//
// Each node has a counter for a name, and a grant takes a block of numbers from it. A node that has
// lost its counter goes on from its clock. An [Attempt] has these steps:
//
//  1. [Propose] picks a number a little ahead of the nodes' clocks, so that they mostly answer alike.
//  2. [Attempt.Votes] discounts the vote of a node whose clock or counter is far from the others'.
//  3. [Attempt.Settle] finds the block. Unless a majority gave it alike, the lock writes it to one.
//  4. [Attempt.Leave] puts unused numbers into [Leftovers], for this Locker's next lease of the name.
//
// So every block stands on a majority before it is used, and the next majority meets it on some node.
//
// An Attempt has no goroutine and reads no clock: the lock drives it, and so does the simulator. This
// package sends nothing and decides no round. The resource's side is package fence.
package fencing
