// Package hedge tells a slow server from a connection that was silently dropped, by trying a second connection beside
// the silent one.
//
// A request is late when it has had no answer for the node timeout. That ends the wait of a caller. A request on which
// renewals depend goes on for [Overtime] more, since a late answer can still keep a lease. The context of such a
// request "has overtime" ([WithOvertime]): it carries a function that tells the waiting callers of the delay
// ([ReportLate]).
//
//   - A [Timer] notices that a step of connecting is late, and a [Watchdog] that an open connection is silent.
//   - A node's [Patience] decides when a late request gets a second connection. Start there. It reads the Locker's
//     [Demand], which knows whether callers wait, and by when a lease needs an answer.
//   - [Do] starts further attempts beside a late one, and takes the first that succeeds. Its [Pace] remembers how late
//     the last ones were.
//   - [InTurn] runs work that several callers share, and tells each of them when it is late.
//   - A [Poll] asks several servers, and knows which of them are late.
//
// Packages node, sentinel, cluster and redisconn use it for dials and for lookups of the master. It knows nothing of
// votes, and of leases only whether there are any, and when the next one ends.
package hedge
