package waiters

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file decides when the poll of a semaphore is a full read, which takes three commands for each permit. Any other
// poll reads all tokens with one command, and only the TTL of the oldest. Such a poll cannot tell when a newer permit
// expires. Nor does it notice a permit that is stuck: by a key without a TTL, or by the long key of a ticket
// (Lease.Ticket) that nobody can redeem.

const (
	// fewPermits is how many permits every poll may read in full, which costs less than the rest of the poll.
	fewPermits = 4
	// pausePerPermit sets how rare full reads are. They add less than one command to the average poll.
	pausePerPermit = 5 * PollEvery
	// briefLease is the time below which a permit that stays free for one poll loses over a tenth of its use.
	briefLease = 10 * PollEvery
	// maxFullReads limits how many semaphores' full reads are remembered. Forgetting one costs a full read.
	maxFullReads = 4096
)

// planRead reports whether the next poll of a semaphore's line is a full read, and if so records it. The record outlives
// the line, since callers that wait briefly make a new line each. ls.mu must be held.
func (ls *Lines[L, W]) planRead(li *line[L, W], now time.Duration) (full bool) {
	// A semaphore that limits a rate lets its permits expire, which wakes nobody, so its waiters need every TTL. The
	// holders are likely to have the same options as this caller.
	expiresAfter := li.Callers[0].Data.ExpiresAfter
	limitsRate := expiresAfter > 0 && expiresAfter < briefLease

	switch {
	case li.Locks <= fewPermits || li.NoWait || limitsRate:
		return true
	case now < ls.fullReads[li.name]:
		return false
	case len(ls.fullReads) >= maxFullReads:
		clear(ls.fullReads)
	}

	ls.fullReads[li.name] = now + time.Duration(li.Locks)*pausePerPermit
	return true
}

// watchKeysWithoutTTL keeps the reads of a semaphore full while v shows a key without a TTL, so that the callers' errors
// name that key. ls.mu must be held.
func (ls *Lines[L, W]) watchKeysWithoutTTL(li *line[L, W], v *nodeView) {
	if slices.ContainsFunc(v.Seen, func(key backend.KeyState) bool { return key.Token != "" && key.TTL < 0 }) {
		delete(ls.fullReads, li.name)
	}
}
