package seal

// Outdates reports whether s shows that a client with the settings want does not have the current list of nodes: the
// node is closed or retired, or belongs to a later list or to one of another size. A quorum of the client's list then
// proves nothing, even for a read. Another max TTL or mode does not affect the quorum. Operations that need no vote,
// such as Inspect and Break, check this so that they do not answer for the wrong nodes. A missing or unreadable seal
// outdates nothing.
func (s Seal) Outdates(want Spec) bool {
	switch s.Mode {
	case Void, Moving, Retired:
		return true
	case Strict, Cache, BestEffort:
		otherSize := s.List == want.List && s.N != want.N
		return s.List > want.List || otherSize
	}
	return false
}
