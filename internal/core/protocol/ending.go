package protocol

// This file decides what becomes of the keys of a lease that ends without a release. End decides that once, and whatever
// follows reads State.Ending.

// Ending is how a lease ended without a release. A later release does not clear it. It stays 0 for a lease that is
// released or given away while it is held.
type Ending uint8

// The endings. After the first two the phase is Lost, and the client deletes the keys by itself. After the others it is
// Left: the holder may still be working, so only its release deletes the keys before their TTL does.
const (
	// Taken means that the key is gone from a quorum. The remaining keys may be deleted at once.
	Taken Ending = iota + 1
	// RanOut means that the lease was not renewed in time. Its keys stay until the validity has ended, because the
	// holder may rely on Lease.Until, which is a margin later than the end of its context.
	RanOut
	// Outlived is RanOut with long keys, whose TTL keeps others out also while the holder is slow to stop. Shutdown waits
	// for the release, which still reports the loss.
	Outlived
	// Overheld means that the holder has reached the limit of WithMaxHold. Shutdown waits for the release, which may
	// succeed.
	Overheld
	// Closed means that the Locker was closed. A release can send nothing any more, and reports the loss.
	Closed
	// LeftToExpire is Taken or RanOut for a lock of package redsync, whose keys another process may have extended. No
	// release is expected.
	LeftToExpire
)

// End ends a held lease that was not released. how is what has happened to the lease. For a long lease, or one of package
// redsync, End may record another Ending in place of Taken or RanOut.
func (s *State) End(how Ending) {
	s.Ending = s.endingFor(how)
	s.Phase = Left
	if s.Ending.deletesKeys() {
		s.Phase = Lost
	}

	// The holder of a lease that ran out may rely on its keys until Lease.Until.
	s.KeepUntilExpiry.Store(s.Ending == RanOut) //mutant:FreedEarly skip
	s.Ended.Store(true)
	s.InFlight = false
}

// endingFor returns how, or the Ending that replaces it because the client must not delete the keys of this lease.
func (s *State) endingFor(how Ending) Ending {
	if !how.deletesKeys() {
		return how
	}

	// Another process may have extended the keys by their value, and would lose its lock.
	if s.ByValue { //mutant:ExpiryDeletes false
		return LeftToExpire
	}

	// The holder has asked for a long TTL, which has to keep others out while it is slow to stop.
	// NeedsRefresh means that a quorum has confirmed that TTL, and isBeingLengthened that none has yet.
	if how == RanOut && (s.NeedsRefresh() || s.isBeingLengthened()) { //mutant:LongFreedEarly false
		return Outlived
	}
	return how
}

// deletesKeys reports whether the client deletes the keys after this ending, without waiting for a release.
func (e Ending) deletesKeys() bool { return e == Taken || e == RanOut }

// AwaitsRelease reports whether the lease has ended, and its holder is still expected to release the keys.
func (s *State) AwaitsRelease() bool {
	isExpected := s.Ending == Overheld || s.Ending == Outlived
	return s.Phase == Left && isExpected
}

// AwaitsDelete reports whether the lease has ended, and its keys are to be deleted later: at the end of the validity, or
// by the holder's release. Such a lease stays in the scheduler, so that Shutdown waits for it.
func (s *State) AwaitsDelete() bool { return s.KeepUntilExpiry.Load() || s.AwaitsRelease() }
