package seal

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file has the settings from which a client derives its seals, and the keys that belong to them.

// Settings describe a deployment as one client is configured for it. A node is a server or a bucket with a seal of its own.
type Settings struct {
	Mode       string
	N          int // the number of nodes in the seal, where a Cluster counts by its votes
	List       int // the version of the list of nodes
	MaxTTL     time.Duration
	Quarantine time.Duration // the short quarantine: Quarantine(MaxTTL)
	Reader     diag.Reader   // whom the errors advise

	Names  []string // of the nodes
	Groups []int    // nodes with equal values may share a server, as the buckets of one Cluster do; may be nil

	// The keys of the seal, the quarantine and the term. Only servers that can fail over have a term.
	SealKey, QuarantineKey, TermKey string

	OriginKey string // "" with best effort, which has no quarantine; in test mode, the key of the seal's copy
	TryKey    string // a key that never exists, so that a write can be tried without changing anything
	LedgerKey string // "" except in cache mode
	ListsKey  string // where clients record which list of nodes they use
	ProbesKey string // the beginning of the key of each address's probe record
}

// NewSettings returns the settings of a first list, in which each of the named nodes has one vote.
func NewSettings(names []string, mode, prefix string, maxTTL time.Duration) Settings {
	s := Settings{
		Mode: mode, N: len(names), MaxTTL: maxTTL, Quarantine: Quarantine(maxTTL), Names: names,
		SealKey: backend.SealPrefix + prefix, QuarantineKey: backend.QuarantinePrefix + prefix, TermKey: backend.TermPrefix + prefix,
		TryKey: backend.TryPrefix + prefix, ListsKey: backend.ListsPrefix + prefix, ProbesKey: backend.ProbesPrefix + prefix,
	}

	switch mode {
	case Strict:
		s.OriginKey = backend.OriginPrefix + prefix
	case Cache:
		s.OriginKey = backend.OriginPrefix + prefix
		s.LedgerKey = backend.LedgerPrefix + prefix
	case Test:
		s.OriginKey = backend.UnsafePrefix + prefix
	}
	return s
}

// HasQuarantine reports whether a node that may have lost locks is quarantined.
func (s *Settings) HasQuarantine() bool { return HasQuarantine(s.Mode) }

// IsTestMode reports whether the client is in the unsafe test mode.
func (s *Settings) IsTestMode() bool { return s.Mode == Test }

// SpecOfNode is Spec for any kind of node. votes is the number of votes of its Cluster, or 0 if it has none.
func (s *Settings) SpecOfNode(db, votes int) Spec {
	// A Cluster's seal has the votes in place of the database, which a client with go-redis options does not know.
	if votes > 0 {
		db = 0
	}

	spec := s.Spec(db)
	spec.Votes = votes
	return spec
}

// Spec returns the settings that the seal of a node with database db should have.
func (s *Settings) Spec(db int) Spec {
	return Spec{Mode: s.Mode, N: s.N, List: s.List, MaxTTL: s.MaxTTL.Truncate(time.Millisecond), DB: db}
}

// Call returns a call of op with the keys of a node's seal, quarantine and origin. A node that fails over also has a term.
func (s *Settings) Call(op backend.Op, failsOver bool) backend.Call {
	c := backend.Call{Op: op, SealKeys: backend.SealKeys{SealKey: s.SealKey, QuarantineKey: s.QuarantineKey, OriginKey: s.OriginKey}}
	if failsOver {
		c.TermKey = s.TermKey
	}
	return c
}
