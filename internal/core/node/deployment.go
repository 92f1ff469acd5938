package node

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// Deployment holds the state that all pipelines of a Locker share. It checks that the nodes are N different servers,
// and that none of them has a foreign seal.
type Deployment struct {
	// The settings, which do not change once a call has been submitted.
	Mode       string
	N          int // the number of nodes in the seal, where a Cluster counts by its votes
	List       int // the version of the list of nodes
	MaxTTL     time.Duration
	Reader     diag.Reader   // whom the errors advise
	Quarantine time.Duration // the short quarantine: seal.Quarantine(MaxTTL)
	Groups     []int         // nodes with equal values may share a server, as the buckets of one Cluster do; may be nil
	Names      []string
	// The keys of the seal, the quarantine and the term. Only servers that can fail over have a term.
	SealKey, QuarantineKey, termKey string
	originKey                       string // "" with best effort, which has no quarantine; in test mode, the key of the seal's copy
	TryKey                          string // a key that never exists, so that a write can be tried without changing anything
	LedgerKey                       string // "" except in cache mode
	ListsKey                        string // where clients record which list of nodes they use

	// These pace the retries. All pipelines have one Jitter, so that the buckets of a Cluster stay in step, and can share a
	// lookup or a dial. With the zero values nothing is random, and the Locker never rests.
	Demand *hedge.Demand
	Jitter hedge.Jitter

	// The pipelines' findings, by Config.SealIndex. Each writes only its own element, and reads all. A change of the
	// nodes also records foreign seals. freshAfter and quarantineEnd only move forward. mu guards these, and is taken
	// after a Voter's mutex.
	mu            sync.Mutex
	observations  []observation // the last observation of each node
	freshAfter    time.Duration // monotonic: observations from before this time do not count for sealing
	quarantineEnd time.Duration // monotonic end of a quarantine for an earlier setting's longer leases
	runIDs        []string      // of the servers that are currently connected
	foreign       []foreignSeal
	troubles      []troubledNode

	// These are read without mu. The first three summarize the above for the hot path, and change only under mu. The last three
	// are never cleared.
	nForeign       atomic.Int32 // number of foreign seals that block all votes
	needsAttention atomic.Bool  // a node needs a seal, or has a foreign one
	isShortOfVotes atomic.Bool  // the votes that have no trouble are no quorum
	isIdle         atomic.Bool  // a server has hung up on the idle Locker, and the program has not used it since (idle.go)
	manualSeals    atomic.Int32 // Init and changes (Reseal, Reconfigure, Retire) in progress; pipelines then write no seals
	wasInUse       atomic.Bool  // a node has voted, or has shown a seal that this client did not write
	hasVoted       atomic.Bool  // a node has been found out of quarantine
	sealingEnabled atomic.Bool  // a lock has been requested; a client that only inspects writes nothing
}

// NewDeployment returns a Deployment whose nodes have not been checked yet.
func NewDeployment(names []string, mode, prefix string, maxTTL time.Duration) *Deployment {
	n := len(names)
	d := &Deployment{
		Mode: mode, N: n, MaxTTL: maxTTL, Quarantine: seal.Quarantine(maxTTL),
		SealKey: backend.SealPrefix + prefix, QuarantineKey: backend.QuarantinePrefix + prefix, termKey: backend.TermPrefix + prefix, TryKey: backend.TryPrefix + prefix,
		ListsKey:     backend.ListsPrefix + prefix,
		observations: make([]observation, n), runIDs: make([]string, n), Names: names, foreign: make([]foreignSeal, n), troubles: make([]troubledNode, n),
	}

	switch mode {
	case seal.Strict:
		d.originKey = backend.OriginPrefix + prefix
	case seal.Cache:
		d.originKey = backend.OriginPrefix + prefix
		d.LedgerKey = backend.LedgerPrefix + prefix
	case seal.Test:
		d.originKey = backend.UnsafePrefix + prefix
	}
	return d
}

// HasQuarantine reports whether a node that may have lost locks is quarantined.
func (d *Deployment) HasQuarantine() bool { return seal.HasQuarantine(d.Mode) }

// EnableSealing allows the pipelines to seal nodes, also empty ones that an idle Locker has left alone. It is called
// when a lock is requested.
func (d *Deployment) EnableSealing() {
	// Every acquire comes here, and loads do not contend as stores would.
	if !d.sealingEnabled.Load() {
		d.sealingEnabled.Store(true)
	}
	if d.isIdle.Load() {
		d.isIdle.Store(false)
	}
}

// IsSealingEnabled reports whether EnableSealing has been called.
func (d *Deployment) IsSealingEnabled() bool { return d.sealingEnabled.Load() }

// BeginManualSeal stops the pipelines from sealing nodes until EndManualSeal is called. Code that writes seals itself
// must call it, or a pipeline may be first and begin a quarantine.
func (d *Deployment) BeginManualSeal() { d.manualSeals.Add(1) }

// EndManualSeal undoes one call of BeginManualSeal.
func (d *Deployment) EndManualSeal() { d.manualSeals.Add(-1) }

// Spec returns the settings that the seal of a node with database db should have.
func (d *Deployment) Spec(db int) seal.Spec {
	return seal.Spec{Mode: d.Mode, N: d.N, List: d.List, MaxTTL: d.MaxTTL.Truncate(time.Millisecond), DB: db}
}

// RecordRunID records the run_id of node i. It returns an error if another node of the list is the same server (hazard
// H17).
func (d *Deployment) RecordRunID(i int, runID string) error {
	d.mu.Lock()
	defer d.mu.Unlock()

	// A server that is listed twice would have two votes. One that hides its run_id cannot be compared.
	for j, id := range d.runIDs {
		sameServer := id == runID && runID != ""
		if sameServer && !d.mayShareServer(i, j) { //mutant:SameServer false
			return diag.Wrong("node "+d.Names[i], "", fmt.Sprintf("is the same server as node %s (run_id %.8s…); list every server once", d.Names[j], runID))
		}
	}

	d.runIDs[i] = runID
	return nil
}

// mayShareServer reports whether nodes i and j are allowed to have the same run_id.
func (d *Deployment) mayShareServer(i, j int) bool {
	if i == j {
		return true
	}
	return d.Groups != nil && d.Groups[i] == d.Groups[j]
}

// forgetRunID clears the run_id of node i, after its connection has closed.
func (d *Deployment) forgetRunID(i int) {
	d.mu.Lock()
	d.runIDs[i] = ""
	d.mu.Unlock()
}
