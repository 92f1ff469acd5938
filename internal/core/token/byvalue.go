package token

import "time"

// ByValue holds the settings of a lease of package redsync. Such a lock belongs to any process that knows its value, so
// the lease knows only a lower bound on how long its keys live. Therefore:
//
//   - it is written to every node, since its TTL may exceed the max TTL, beyond which no quarantine protects it;
//   - only a release deletes its keys, since another process may have extended them;
//   - it is never handed over, and waiters of its own process ask the nodes, since another process may have released it.
type ByValue struct {
	Value     string // the token; "" to create a new one for each attempt
	Adopts    bool   // TryAcquire extends the keys that have Value, instead of acquiring the lock
	SetsAgain bool   // an extension sets the key again on nodes where the lock is free
	FailsFast bool   // the call does not wait for more nodes than a quorum

	// Unanswered is the error of the latest try of the call that reached no quorum, or nil. Package waiters may still
	// report it as the reason for the wait.
	Unanswered error

	// SkipTry, if not nil, is called when the wait for a holder reaches its deadline. redsync limits a call by its
	// number of tries, so the time in the queue has to use them up. SkipTry returns the next deadline, or the same if
	// the wait is to end.
	SkipTry func() time.Time
}

// MayRecur reports whether a later lease may have the same token, which a late delete would then hit.
func (b *ByValue) MayRecur() bool { return b.Value != "" || b.SetsAgain }
