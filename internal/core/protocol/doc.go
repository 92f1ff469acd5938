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
// Extend rounds and hand-overs keep a lease in Held.
//
// The methods of [State] are step functions: they take a node's answer or an instant, change the state, and
// return what follows. They know no goroutine, channel, clock or connection. So the library (owner.go of package
// redlock), the simulator and the exhaustive search all drive the same code.
//
// The rules of Redlock itself are handed down as [Rules]: quorum.go of package redlock says who wins a round, and
// clock.go for how long. docs/safety.md has the argument for mutual exclusion.
package protocol
