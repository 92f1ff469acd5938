// Package judge checks, after a run, whether a correct lock could have behaved as its clients saw. The clients may be
// simulated or real processes, but must share one monotonic clock.
//
// The clients record each operation as an [Op] of a [History], and [Judge] applies all rules to that. A grant is a
// successful Acquire, and its token identifies the lease. A grant and each successful Extend promise that the lease is
// valid up to their Until. A hold is the interval in which the client could rely on that: from the return of the
// Acquire until the lease expired, the client saw it lost, or began to release it.
package judge
