// Package simjobs plays scheduled jobs and tickets with whole Lockers, over three in-memory nodes and in virtual time.
//
// The hosts use the public API alone. The storms of package interleave last for seconds and have no run records, while
// these runs last for days. A seed fixes the plan of starts and faults, but not the order of goroutines within one
// instant, so a failure may need several runs of its seed.
//
// [Jobs] and [Tickets] each play one seed, and return what went wrong.
package simjobs
