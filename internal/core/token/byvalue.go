package token

// ByValue are the terms of a lease of package redsync. Such a lock belongs to whoever knows its value, in any process,
// so the lease knows only the least of how long its keys stand:
//
//   - its TTL may be above the max TTL, beyond which no quarantine protects it, so it is written to every node;
//   - only a release deletes its keys, since another process may have extended them;
//   - it is never handed over, and waiters of its own process ask the nodes, since another process may have freed it.
type ByValue struct {
	Value     string // the token; "" for a new one in each attempt
	Adopts    bool   // the call extends the keys that have Value, instead of acquiring the lock
	SetsAgain bool   // an extension takes the lock again where it is free
	FailsFast bool   // the call waits for no node beyond a quorum
}

// MayRecur reports whether a later lease may have the same token, which a late delete would then hit.
func (b *ByValue) MayRecur() bool { return b.Value != "" || b.SetsAgain }
