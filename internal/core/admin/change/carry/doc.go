// Package carry copies the state that outlives a lease when the list of nodes changes: fence counters, run records,
// crash markers and crash pauses. A ticket is bound to its servers and cannot be copied, so a change that would
// invalidate one is refused.
//
// A fence counter is the source of a lock's fencing tokens. Package marker describes the other state, and package nodeset
// defines a site.
//
// Package change calls [Check] before it closes the old list, and [Copy] before it opens the new one. A node that
// is declared gone is not asked.
//
// [Check] and [Copy] scan each old server once, and then read and write in batches. Every write is conditional
// on what was read, so a copy may be interrupted and repeated. The seals are closed during the copy, so replies are
// used although the nodes do not vote. Every node must answer.
//
// Package marker decides how the records of several nodes are merged. This package writes no seal, ignores the seals
// that it is shown, and takes no lock.
package carry
