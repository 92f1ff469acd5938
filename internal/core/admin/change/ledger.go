package change

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/scripts"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file has what Init and the changes of the nodes do about servers that evict keys. In cache mode such a server
// has a ledger: one key with a copy of the locks and records, from which scripts put evicted keys back
// (backend/ledger.go). The records here are those of jobs and crashes, not the change record.

var discardScript = scripts.Load("discard")

// entersCacheMode reports whether the change moves a deployment to cache mode.
func (c *change) entersCacheMode() bool { return c.set.Mode == seal.Cache && c.was.Mode != seal.Cache }

// switchLedgers deletes the ledgers of the closed nodes that enter or leave cache mode. Outside that mode nobody
// updates a ledger, so it would later bring back records that have ended.
// It runs after the first pass, and before package carry copies the records.
func (c *change) switchLedgers(ctx context.Context) error {
	enters := c.set.Mode == seal.Cache
	var sites []*node.Voter
	for _, p := range c.participants {
		was := p.lastInForce().Mode
		if p.stays && was != "" && (was == seal.Cache) != enters { //mutant:LedgerStays false
			sites = append(sites, p.voter())
		}
	}

	// On the way out, the ledger has the only copy of an evicted record. Any read that names the ledger puts the key
	// back.
	ledgerKey := backend.LedgerPrefix + c.set.Prefix
	if !enters { //mutant:LeftEvicted false
		err := c.set.ReadLedgers(ctx, sites, func(at *node.Voter, keys []string) error {
			return c.askAll(ctx, slices.Repeat([]*node.Voter{at}, len(keys)), func(i int) backend.Call {
				read := inspect.KeyCall(keys[i])
				read.LedgerKey = ledgerKey
				return read
			})
		})
		if err != nil {
			return err
		}
	}

	return c.askAll(ctx, sites, func(int) backend.Call {
		return backend.Evaluation{Script: discardScript, Keys: []string{ledgerKey}, Outcome: backend.Integer.Outcome}.Call("")
	})
}

// askAll sends callFor(i) to sites[i], and returns an error unless all succeed.
func (c *change) askAll(ctx context.Context, sites []*node.Voter, callFor func(i int) backend.Call) error {
	answers, err := c.set.AskWithRetries(ctx, sites, nil, timedOut, callFor)
	if i := slices.IndexFunc(answers, func(a node.Answer) bool { return a.Err != nil }); err == nil && i >= 0 {
		return c.set.Failed(nil, sites[i].Config().Name, c.op, answers[i].Err)
	}
	return err
}

// evictionWarnings returns a warning for each node whose evictions would cause quarantines. hellos has the sites' answers
// to a Hello.
func evictionWarnings(s *nodeset.Set, hellos []node.Answer) (warnings []string) {
	warned := make([]bool, len(s.Voters)) // a Cluster's vote has many sites
	for i, site := range s.SealSites {
		if hellos[i].Err != nil {
			continue
		}
		vote := site.Config().Index
		f := hellos[i].Reply.Facts

		var what, advice string
		switch {
		case warned[vote]:
			continue
		case s.Mode == seal.Strict && f.Evicts():
			what = "keys, and grants no locks once it is full"
			advice = s.Deployment.CacheAdvice()
		case s.Mode == seal.Cache && f.EvictsAnyKey():
			what = "the ledger or the seal, which begins a quarantine"
			advice = diag.VolatileAdvice
		default:
			continue
		}

		warned[vote] = true
		warnings = append(warnings, fmt.Sprintf("%s (maxmemory-policy %.40s) may evict %s; %s", s.Names[vote], cmp.Or(f.Policy, "not shown"), what, advice))
	}
	return warnings
}

// sealEvictionWarnings returns a warning for each node that may evict what a change writes. hellos has each site's answer
// to a Hello, or the zero Answer.
func sealEvictionWarnings(s *nodeset.Set, hellos []node.Answer) (warnings []string) {
	for i, site := range s.SealSites {
		if r := hellos[i].Reply; r != nil && r.Facts.EvictsAnyKey() {
			warnings = append(warnings, fmt.Sprintf("%s (maxmemory-policy %.40s) may evict its seal. A client with the old nodes or max TTL could then seal it again, "+
				"and two processes could hold the same lock; stop such clients, or set maxmemory-policy volatile-lru", s.Names[site.Config().Index], cmp.Or(r.Facts.Policy, "not shown")))
		}
	}
	return slices.Compact(warnings) // a Cluster's vote has many sites
}
