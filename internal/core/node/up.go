package node

import "github.com/redlock-go/redlock/internal/core/clock"

// This file knows whether a node is up, from what its pipelines meet.

// pipelineUp, laneBroke and pipelineDown keep what the node is worth as a whole.
func (n *State) pipelineUp(now clock.Instant) {
	n.Open++
	n.sealPassed = false // compared anew on every connection
	n.answered(now)
}

func (n *State) laneBroke() {
	if n.Open--; n.Open <= 0 {
		n.Open = 0
		n.Deployment.part(n.Place)
	}
}

// pipelineDown is a pipeline that cannot connect. The node is down then, also where other pipelines are
// open, unless one of them had an answer just now: an idle one may be as dead, and nobody
// would notice.
func (n *State) pipelineDown(err error, now clock.Instant) {
	if n.Open == 0 || now.Mono-n.answeredAt >= n.Timeout {
		n.up = false
		n.Notes = append(n.Notes, Note{Err: err})
	}
}

// Used says that the node has answered anybody since it was asked last.
func (v *Voter) Used() bool {
	v.Mu.Lock()
	defer v.Mu.Unlock()
	used := v.State.answeredAt != v.State.usedAt
	v.State.usedAt = v.State.answeredAt
	return used
}

// answered is an answer on any pipeline.
func (n *State) answered(now clock.Instant) {
	n.answeredAt = now.Mono
	if !n.up {
		n.up = true
		n.Notes = append(n.Notes, Note{Up: true})
	}
}
