// Package supervise runs a command for as long as a lease stands, and not longer.
//
// Two processes watch over it by one rule (leash), which tells the command to end in time and
// then kills it: the [Supervisor], and a watchdog a moment later. The watchdog is there
// for what the supervisor cannot do while it is stopped or once it is killed. They share a
// few words of memory (slate), so neither ever waits for the other.
//
// Nothing that guards the lease may block: [Config.Say] must not, and signals, children that
// end and terminals are answered in goroutines that wait for nothing else.
package supervise
