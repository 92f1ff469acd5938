package nodeset

import (
	"cmp"
	"context"
	"slices"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/scripts"
)

// This file asks the nodes about their ledgers, which backend/ledger.go specifies. Scans and changes of the mode need
// the keys that only a ledger still has. Jobs and crash pauses are refused if the ledger itself may be evicted, as
// under allkeys-lru. They rely on records: keys that say that a job has run, or that a lock must pause because its
// holder has crashed. A quarantine makes up for lost locks, but records have to last much longer.

var keptScript = scripts.Load("kept")

// ReadLedgers passes the keys that the ledgers of sites keep to found, a page at a time, whatever the Set's mode is. It
// reads all sites at once. The keys have no hash tag, and one may be reported twice.
func (s *Set) ReadLedgers(ctx context.Context, sites []*node.Voter, found func(at *node.Voter, keys []string) error) error {
	// As with SCAN, the cursor "0" asks for the first page, and is returned with the last.
	cursors := slices.Repeat([]string{"0"}, len(sites))
	unfinished := make([]int, len(sites))
	for i := range unfinished {
		unfinished[i] = i
	}

	for len(unfinished) > 0 {
		answers, err := s.AskWithRetries(ctx, sites, unfinished, func(a *node.Answer) bool { return a.Code == backend.None }, func(i int) backend.Call {
			return backend.Evaluation{Script: keptScript, Keys: []string{backend.LedgerPrefix + s.Prefix}, Args: []string{cursors[i]}, Outcome: pageOutcome}.Call("")
		})
		if err != nil {
			return err
		}

		for _, i := range unfinished {
			if answers[i].Code != backend.OK {
				return cmp.Or(answers[i].Err, diag.ErrSilent)
			}
			page := answers[i].Reply.Result.Texts()
			if err := found(sites[i], page[1:]); err != nil {
				return err
			}
			cursors[i] = page[0]
		}

		unfinished = slices.DeleteFunc(unfinished, func(i int) bool { return cursors[i] == "0" })
	}
	return nil
}

// pageOutcome accepts a page of kept.lua, which begins with its cursor.
func pageOutcome(v backend.Value) backend.Code {
	if len(v.List) == 0 || len(v.Texts()) != len(v.List) {
		return backend.None
	}
	return backend.OK
}

// readLedgers adds the keys in the ledgers of w's sites to a scan (scan.go), since SCAN misses those that were evicted.
func (w *walk) readLedgers(ctx context.Context) error {
	return w.ReadLedgers(ctx, w.sealSites, func(at *node.Voter, keys []string) error {
		var hits []hit
		for _, key := range keys {
			if backend.GlobMatches(w.Glob, key) {
				hits = append(hits, hit{at, key})
			}
		}

		w.deliver(hits, len(keys))
		return nil
	})
}

// FindLedgerEviction returns a node that may evict its ledger, and its maxmemory-policy. Both are "" if no such node is
// known. In cache mode, an acquire for a job or with a crash pause asks first. One such node is enough to refuse it,
// since the node may be part of the quorum that stores the record.
//
// It first asks the sites of the named lock if too few of them have been reached, and before it reports a node, whose
// policy may have been changed. Whoever needs the nodes next reports a failure to reach them.
func (s *Set) FindLedgerEviction(ctx context.Context, name, bucket string) (nodeName, policy string) {
	hello := s.About(backend.Hello)
	hello.RoutingKey = s.RoutingKey(name, bucket)

	// The answers are not needed here, since each voter remembers the policy that a Hello shows.
	_, policy, reached := s.knownLedgerEviction(name, bucket)
	switch {
	case policy != "":
		_, _ = s.AskUntil(ctx, node.Call{Own: &hello}, nil)
	case reached < s.Majority:
		_, _ = s.AskUntil(ctx, node.Call{Own: &hello}, func(answers []node.Answer) bool {
			return Count(answers, func(a *node.Answer) bool { return a.Code == backend.OK }) >= s.Majority
		})
	default:
		return "", ""
	}

	nodeName, policy, _ = s.knownLedgerEviction(name, bucket)
	return nodeName, policy
}

// knownLedgerEviction is FindLedgerEviction without I/O. It also returns how many nodes have been reached.
func (s *Set) knownLedgerEviction(name, bucket string) (nodeName, policy string, reached int) {
	for i := range s.Voters {
		shown, known := s.VoterFor(i, name, bucket).MayEvictLedger()
		if known {
			reached++
		}
		if shown != "" {
			nodeName = s.Names[i]
			policy = shown
		}
	}
	return nodeName, policy, reached
}
