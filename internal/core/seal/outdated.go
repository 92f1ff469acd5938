package seal

// Outdates reports whether a seal shows that the list of a client of want is not the one in force: the node is closed
// or retired, or belongs to a later list, or to one of another size. A quorum of the client's list proves nothing
// then, not even to a caller that only reads. Another max TTL or mode leaves the quorum as it is.
func (s Seal) Outdates(want Spec) bool {
	switch s.Mode {
	case Void, Moving, Retired:
		return true
	case Strict, BestEffort:
		return s.List > want.List || s.List == want.List && s.N != want.N
	}
	return false
}
