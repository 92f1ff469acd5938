// Package carry takes along what outlives a lease when the nodes change: fence counters, run records, crash markers
// and pauses. A ticket is bound to its servers and cannot be taken along, so a change that would end one is refused.
//
// The [Carrier] walks each old server once, and then reads and writes in batches. Every write is conditional on what
// was read, so a copy may be interrupted and repeated. The seals are closed meanwhile, so what a node shows counts here
// although the node does not vote. Every node has to answer.
//
// Package marker decides what the records of several nodes mean together. This package reads and writes no seal, and
// takes no lock.
package carry
