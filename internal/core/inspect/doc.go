// Package inspect reads who has a name, and who waits for it. It writes nothing.
//
//   - [Look] gives the [Scene] after an attempt that lost: a holder, callers who split the votes, or a
//     foreign client's key.
//   - [Names] finds the locks that may be held, and [Busy] those that may have waiters, too. Both scan the
//     servers' keys, unless the pattern is one exact name.
//   - [Waiters] reads the waiters from the answers to a [Call].
//
// What it reports may be over when it returns. So it only tells a caller when to try again, and an
// operator what goes on: no lease is ever given by it.
package inspect
