package node

import (
	"slices"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file is what others ask a Voter that it knows without sending anything.

// HelloError says why a server that answered the connection check cannot vote.
func (v *Voter) HelloError(r *backend.Reply) error {
	if v.Buckets != nil {
		return nil // judged bucket by bucket
	}
	v.Mu.Lock()
	defer v.Mu.Unlock()
	return v.State.HelloError(r)
}

// Resealed tells the node's machine of a seal that was written around it.
func (v *Voter) Resealed(r *backend.Reply) {
	v.Mu.Lock()
	defer v.Mu.Unlock()
	v.State.sealed(r, clock.Quick(v.Clock))
	v.State.Deployment.rewritten(v.State.Place)
}

// KillRefused is why the server refuses CLIENT KILL; nil where it does not.
func (v *Voter) KillRefused() error {
	if v.Buckets != nil {
		return v.Buckets.killRefused()
	}
	v.Mu.Lock()
	defer v.Mu.Unlock()
	return v.State.killRefused
}

// Quarantined is what the pipeline knows without asking.
func (v *Voter) Quarantined() bool {
	v.Mu.Lock()
	defer v.Mu.Unlock()
	return v.State.Abstains(clock.Quick(v.Clock)) != nil
}

// Awaited says that a call waits for the node.
func (v *Voter) Awaited() bool {
	v.Mu.Lock()
	defer v.Mu.Unlock()
	return slices.ContainsFunc(v.State.Pipelines, func(l *Pipeline) bool { return len(l.Queue)+len(l.Out) > 0 })
}

// OwnAddress says that a node is reached by an address of its own. Of the others somebody
// tells which server has the vote.
func (v *Voter) OwnAddress() bool { return v.Buckets == nil && !v.State.Group }

// LeadsTo is the server that the node's connections led to last, by its run_id.
func (v *Voter) LeadsTo() string {
	v.Mu.Lock()
	defer v.Mu.Unlock()
	return v.State.Facts.RunID
}
