// Package fencing chooses the fencing token of a lease, which is higher than that of every earlier lease of the lock.
//
// Each node has a counter for each lock, and a grant takes a block of numbers from it. A node that has lost its counter
// continues from its clock. An [Attempt] has these steps:
//
//  1. [Propose] picks a number slightly ahead of the nodes' clocks, so that the nodes usually return the same block.
//  2. [Attempt.Votes] discounts the vote of a node whose clock or counter is far from the others'.
//  3. [Attempt.ChooseBlock] chooses the block. Unless a majority returned that block, the Locker writes it back to a
//     majority in a second round.
//
// So every block is stored on a majority before it is used, and any later majority includes a node that has it. If that
// node has lost it, a quarantine lets the node's clock pass the block. Best effort has none, and skips ahead instead (skip.go).
//
// A block has one number for the winner, and one for each hand-over.
//
// An Attempt has no goroutine and reads no clock: the Locker drives it. This package sends
// nothing and decides no round. Package fence checks fencing tokens at the protected resource.
package fencing
