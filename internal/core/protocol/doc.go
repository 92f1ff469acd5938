// Package protocol is the state machine of one token: an attempt to acquire a lock and, if the attempt wins,
// the lease that it becomes.
//
//	Acquiring ──── no quorum, or too late ───▶ Failed
//	    │ Win
//	    ▼
//	  Held ─────── ran out, or taken ────────▶ Lost
//	  │  └──────── max hold, Close, ticket ──▶ Left
//	  │ BeginRelease                            │ BeginRelease
//	  ▼                                         │
//	Releasing ◀─────────────────────────────────┘
//	  │  ▲ BeginRelease
//	  │  └──────── no quorum ────────────────▶ ReleaseOwed
//	  ├─────────── the keys were gone ───────▶ Lost
//	  ▼
//	Released
//
// Extend rounds and hand-overs keep a lease in Held. ending.go decides between Lost and Left: a long lease (long.go)
// that runs out is Left, since its keys stay, and so is a lock of package redsync (byvalue.go).
//
// The methods of [State] are step functions: they take a node's answer or the time, update the state, and return the
// outcome. They use no goroutines, channels, clocks or connections, so the library (leasedriver.go in package redlock) and the
// exhaustive search can both drive the same code.
//
// The rules of Redlock itself are passed in as [Rules]. In package redlock, quorum.go decides whether a round is won,
// and clock.go how long the lease is valid. docs/design/safety.md has the argument for mutual exclusion.
package protocol
