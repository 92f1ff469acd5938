package node

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// Deployment is what the nodes of one Locker have to agree on: one deployment, N
// different servers, no foreign seal. It is shared by all pipelines.
type Deployment struct {
	Mode       string
	N          int
	List       int // the list's version
	MaxTTL     time.Duration
	Quarantine time.Duration // Q
	// Where the seal and the quarantine stand on every node, and on some the term.
	SealKey, QuarantineKey, termKey string
	originKey                       string // "" with best effort, which has no quarantine; in test mode that of a seal's copy
	TryKey                          string // where nothing does
	ListsKey                        string // where clients say by which list they vote

	mu            sync.Mutex
	observations  []observation // what every node showed last
	freshAfter    time.Duration // of our monotonic clock: who may be sealed is told by what was asked since
	quarantineEnd time.Duration // …until when nodes abstain for leases that were longer than ours
	runIDs        []string      // of the servers that are connected now
	Groups        []int         // which places may be one server: the buckets of one Cluster; nil for none
	Names         []string
	foreign       []foreignSeal

	nForeign       atomic.Int32 // read without the lock on the hot path
	needsAttention atomic.Bool  // a node wants a seal, or bears a foreign one
	manualSeals    atomic.Int32 // an Init or Reseal is at work: the pipelines leave sealing to it
	sealingEnabled atomic.Bool  // somebody asked for a lock: who only looks writes nothing
}

// NewDeployment is one that has asked no node yet.
func NewDeployment(names []string, mode, prefix string, maxTTL time.Duration) *Deployment {
	n := len(names)
	d := &Deployment{
		Mode: mode, N: n, MaxTTL: maxTTL, Quarantine: seal.Quarantine(maxTTL),
		SealKey: backend.SealPrefix + prefix, QuarantineKey: backend.QuarantinePrefix + prefix, termKey: backend.TermPrefix + prefix, TryKey: backend.TryPrefix + prefix,
		ListsKey:     backend.ListsPrefix + prefix,
		observations: make([]observation, n), runIDs: make([]string, n), Names: names, foreign: make([]foreignSeal, n),
	}
	switch mode {
	case seal.Strict:
		d.originKey = backend.OriginPrefix + prefix
	case seal.Test:
		d.originKey = backend.UnsafePrefix + prefix
	}
	return d
}

// EnableSealing says that somebody wants to lock: nodes may be sealed now.
func (d *Deployment) EnableSealing() {
	if !d.sealingEnabled.Load() {
		d.sealingEnabled.Store(true)
	}
}

// IsSealingEnabled reports whether somebody has asked for a lock.
func (d *Deployment) IsSealingEnabled() bool { return d.sealingEnabled.Load() }

// BeginManualSeal keeps the pipelines from sealing nodes, until EndByHand.
func (d *Deployment) BeginManualSeal() { d.manualSeals.Add(1) }

// EndManualSeal ends a BeginByHand.
func (d *Deployment) EndManualSeal() { d.manualSeals.Add(-1) }

// Spec is the seal that node i should bear.
func (d *Deployment) Spec(db int) seal.Spec {
	return seal.Spec{Mode: d.Mode, N: d.N, List: d.List, MaxTTL: d.MaxTTL.Truncate(time.Millisecond), DB: db}
}

// RecordRunID records that node i is the server RunID, and says which other node of
// the list that server is already (hazard H17).
func (d *Deployment) RecordRunID(i int, runID string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	for j, id := range d.runIDs {
		if j != i && id == runID && (d.Groups == nil || d.Groups[i] != d.Groups[j]) && runID != "" {
			return diag.Wrong("node "+d.Names[i], "", fmt.Sprintf("is the same server as node %s (run_id %.8s…); list every server once", d.Names[j], runID))
		}
	}
	d.runIDs[i] = runID
	return nil
}

// forgetRunID forgets the server behind node i, whose last connection is gone.
func (d *Deployment) forgetRunID(i int) {
	d.mu.Lock()
	d.runIDs[i] = ""
	d.mu.Unlock()
}

// RecordForeign records the foreign seal on node i and returns the error it makes. One that
// is left over (see seal.LeftOver) costs the node's own vote.
func (d *Deployment) RecordForeign(i int, spec seal.Spec, got seal.Seal, text string) error {
	err := diag.Wrong("node "+d.Names[i], "", fmt.Sprintf("is sealed for another setting: it has %s, this client has %s; %s", got.Describe(text), spec, got.Advice(spec)))
	d.setForeign(i, foreignSeal{err: err, blocksAll: !got.IsLeftOver(spec), retired: got.Mode == seal.Retired && got.List == spec.List})
	return err
}

// setForeign records the foreign seal on node i.
func (d *Deployment) setForeign(i int, f foreignSeal) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.clearForeign(i)
	if d.foreign[i] = f; f.blocksAll {
		d.nForeign.Add(1)
	}
	d.needsAttention.Store(true)
}

// foreignSeal is a seal of another setting.
type foreignSeal struct {
	err       error // the ConfigError that it makes; nil for none
	blocksAll bool  // no vote counts anywhere
	retired   bool  // the node was taken out of this list, which goes on with another in its place
	permanent bool  // it stands whatever the node shows later, and while the node is silent
}

// forgetForeign records that node i bears another seal now.
func (d *Deployment) forgetForeign(i int) {
	d.mu.Lock()
	d.clearForeign(i)
	d.mu.Unlock()
}

// clearForeign records that node i bears no foreign seal (any more), or cannot be asked
// for it. The mutex is held.
func (d *Deployment) clearForeign(i int) {
	if d.foreign[i].permanent {
		return
	}
	if d.foreign[i].blocksAll {
		d.nForeign.Add(-1)
	}
	d.foreign[i] = foreignSeal{}
}

// ForeignError is the foreign seal that keeps every vote from counting, if
// there is one.
func (d *Deployment) ForeignError() error {
	if d.nForeign.Load() == 0 {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, f := range d.foreign {
		if f.blocksAll {
			return f.err
		}
	}
	return nil
}

// allowsRenewals reports whether all foreign seals are of nodes that were retired from this list. A majority of the
// other nodes is one of the next list too, so leases may go on there.
func (d *Deployment) allowsRenewals() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !slices.ContainsFunc(d.foreign, func(f foreignSeal) bool { return f.blocksAll && !f.retired })
}

// ForeignNodes lists the nodes that bore such a seal when last asked, or one that would
// be left over if this client's setting were in force, where most nodes do not say so.
func (d *Deployment) ForeignNodes() []int {
	if !d.needsAttention.Load() {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	var nodes []int
	ours := d.isInForce()
	for i, f := range d.foreign {
		if f.blocksAll || f.err != nil && !ours {
			nodes = append(nodes, i)
		}
	}
	return nodes
}

// SealMismatch is the foreign seal that explains why a call failed, of those nodes.
func (d *Deployment) SealMismatch() error {
	if err := d.ForeignError(); err != nil || !d.needsAttention.Load() {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.isInForce() {
		return nil
	}
	for _, f := range d.foreign {
		if f.err != nil {
			return f.err
		}
	}
	return nil
}
