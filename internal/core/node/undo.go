package node

import (
	"maps"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file repeats the undo of a record until the node has confirmed it. An example is the script that withdraws the
// record of a job's run. The pipeline treats an undo as it does a release (owed.go). So the undo stays ahead of the
// lock's release, and the next holder does not find the record.

// undoFor is for how long an undo stays owed. A record may last a year, but an undo holds a job's whole history.
const undoFor = time.Hour

// undoesRecord reports whether c is an undo that is owed if it fails.
func (c *Call) undoesRecord() bool { return c.Owed && c.Op == backend.Eval }

// cleansUp reports whether c only takes back what the client has written.
func (c *Call) cleansUp() bool { return c.Op == backend.Release || c.undoesRecord() }

// undoesRecord reports whether d repeats an undo.
func (d *owedDelete) undoesRecord() bool { return d.call != nil && d.call.Op == backend.Eval }

// oweUndo records c as an owed delete, if it undoes a record.
func (p *Pipeline) oweUndo(c *Call, now clock.Moment) {
	if !c.undoesRecord() {
		return
	}

	own := *c.Own
	p.owed.add(owedDelete{Token: own.Eval.Undoes, call: &own})
	p.expireAt(p.owed.of[own.Eval.Undoes], now.Mono+undoFor)
}

// openUndos returns the keys of the locks for which the server has yet to run an undo.
func (p *Pipeline) openUndos() map[string]bool {
	keys := make(map[string]bool)
	for _, d := range p.owed.of {
		if d.undoesRecord() && d.until == 0 { // until is set by the first successful run
			keys[d.call.Eval.Keys[0]] = true
		}
	}

	note := func(calls []*Call) {
		for _, c := range calls {
			if c.undoesRecord() {
				keys[c.Own.Eval.Keys[0]] = true
			}
		}
	}
	note(p.queue)
	for _, b := range p.out {
		note(b.out)
	}
	return keys
}

// OpenUndos returns the keys of the locks for which the node, or on a Cluster any of its buckets, has yet to run an
// undo. A Locker that is closing waits for them, and logs those that no quorum has run.
func (v *Voter) OpenUndos() map[string]bool {
	if v.buckets != nil {
		keys := make(map[string]bool)
		for _, part := range v.buckets.parts {
			maps.Copy(keys, part.OpenUndos())
		}
		return keys
	}

	v.mu.Lock()
	defer v.mu.Unlock()
	return v.pipeline.openUndos()
}
