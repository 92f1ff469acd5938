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
// outcome. They use no goroutines, channels, clocks or connections, so the library (lease_driver.go in package redlock)
// and the exhaustive search can both drive the same code.
//
// The rules of Redlock itself are passed in as [Rules]. In package redlock, quorum.go decides whether a round is won,
// and clock.go how long the lease is valid. docs/design/safety.md has the argument for mutual exclusion.
//
// # Words
//
//   - An extend prolongs a key, and a renewal is an extend that keeps a lease alive. A long lease has long keys, and a
//     refresh confirms them without making them last longer.
//   - The vote Held is a node's refusal, whereas the phase Held means that this token has the lock.
//   - A node backs a token for as long as the validity of a round in which its answer counted ([Backing]).
//   - A node answers an extend with Mine if it had the key, Readded if it has set the absent key again, Other if
//     another holder has the lock, and Broken if the key is absent and may not be set. It answers a release with
//     Deleted, or with Gone if it lacked the key.
//   - A hand-over passes a lease to another caller of the same Locker.
//   - [State.NeedsRefresh] says that a lease has long keys, and so depends on refreshes. It does not say that one is due.
//
// docs/design/guards.md lists the hazards (H1) and promises (P1) that comments cite. A comment that begins with
// "mutant:" is a fault that a test build switches on, to show that a test notices it.
package protocol
