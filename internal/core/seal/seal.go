package seal

import (
	"time"
)

// This file defines what a seal says, whether it is a client's own, and how long a quarantine lasts. text.go has its
// stored form.

// The modes of a seal. A node that is Void, Moving or Retired votes for no client.
const (
	Strict     = "strict"
	Cache      = "cache" // like Strict, but a copy of the keys (the ledger) makes up for evictions
	BestEffort = "best-effort"
	Void       = "void" // closed by Reseal
	// Moving marks a node closed by Reconfigure or its undo. The seal has the N and version of the list to be opened.
	Moving  = "moving"
	Retired = "retired" // the node left its list
)

// Test is the mode of clients that neither need nor write a seal. It is never stored on a node.
const Test = "unsafe-test"

// MinTTL is the shortest TTL that a lease may have.
const MinTTL = 10 * time.Millisecond

// Spec is the part of a seal that every client of a deployment shares.
type Spec struct {
	Mode   string
	N      int // the number of nodes
	List   int // the list's version
	MaxTTL time.Duration
	DB     int
	Votes  int // the number of votes in a Cluster; 0 for any other server
}

// IsInForce reports whether the mode lets the node vote for clients that have these settings.
func (s Spec) IsInForce() bool { return HasQuarantine(s.Mode) || s.Mode == BestEffort }

// HasQuarantine reports whether the clients of a mode quarantine a node that may have lost locks.
func HasQuarantine(mode string) bool { return mode == Strict || mode == Cache }

// Seal is a parsed seal.
type Seal struct {
	Spec
	At     time.Duration // its writer's wall time since the Unix epoch; 0 if clients need not wait, as after InitForce
	Replid string
	Termed bool // the master's failover epoch (its term) was written with it, in a separate key
}

// Kind classifies a node's seal relative to a client's settings.
type Kind uint8

// The kinds of seals.
const (
	Missing Kind = iota
	Stale        // our settings, but written before a restart, a promotion or an eviction
	Ours
	Foreign // other settings, closed or unreadable, whatever its replid; includes left-over seals (IsLeftOver)
)

// Kind parses and classifies the seal text for a client with the settings s. replid is the node's current replication
// ID, to which package trust appends the count of evictions.
func (s Spec) Kind(text, replid string) (Kind, Seal) {
	if text == "" {
		return Missing, Seal{}
	}

	got, ok := Parse(text)
	switch {
	case !ok || got.Spec != s:
		return Foreign, got
	case got.Replid != replid:
		return Stale, got
	}
	return Ours, got
}

// EqualsOrCorrects reports whether s is the seal in text with the same or an earlier time. A client rewrites a seal in this way
// if its time was wrong, or is already past for all clients. Such a seal does not count as a new one.
func (s Seal) EqualsOrCorrects(text string) bool {
	was, ok := Parse(text)
	return ok && was.Spec == s.Spec && was.Replid == s.Replid && s.At <= was.At
}

// IsLeftOver reports whether s may be an earlier seal of the deployment want: one of an older list version, or of the
// same version and N with another max TTL or mode. A node restored from an old snapshot has such a seal. That costs
// only the node's own vote, since clients that accept the seal cannot get a quorum from the same nodes. This does not
// hold for the same version with another N.
func (s Seal) IsLeftOver(want Spec) bool {
	if !s.IsInForce() || s.Votes != want.Votes || s.DB != want.DB {
		return false
	}

	sameList := s.List == want.List && s.N == want.N
	return s.List < want.List || sameList
}

// QuarantineAfter returns the quarantine for a node that is sealed while another node has s, and that does not know the
// leases granted under s. left is the remaining quarantine of the node that has s, which may cover longer leases of
// earlier settings. lag is how long a replaced master may keep granting locks. Every quarantine that is derived from
// another node's seal is computed here.
func (s Seal) QuarantineAfter(left, lag time.Duration) time.Duration {
	//mutant:QuarantineForgotten left = 0

	// A move has already added the lag of both lists to the max TTL of its closed seals.
	if s.Mode == Moving {
		lag = 0
	}

	// After the max TTL was lowered, only the running quarantine still shows that longer leases may exist.
	return max(Quarantine(s.MaxTTL)+lag, left)
}

// Quarantine returns the time for which a node must not vote after it may have lost leases of up to maxTTL. By then
// every lost key would have expired. The 1 % is the default drift between the servers' clocks and the holder's. A
// holder that expects more drift takes that off its own validity.
func Quarantine(maxTTL time.Duration) time.Duration {
	return maxTTL + maxTTL/100 + Margin
}

// Margin is by how much a quarantine outlasts the longest lease. For so long after an address has moved, its old server may still
// be asked for a lease.
const Margin = 2 * time.Second
