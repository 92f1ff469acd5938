// Package simjobs plays scheduled jobs and tickets with whole Lockers, over three in-memory nodes and in virtual time.
//
// Package simclient drives the state machine of a lease without goroutines, so it does not reach the code that is built
// on leases. Here the hosts use the public API alone. A seed fixes the plan of starts and faults, but not the order of
// goroutines within one instant, so a failure may need several runs of its seed.
//
// [Jobs] and [Tickets] each play one seed, and return what went wrong.
package simjobs
