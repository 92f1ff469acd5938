package node

import (
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/vote"
)

// This file is how a voter's pipelines end.

// drain ends a pipeline: what still waits on a connection that works is sent, so
// that a process which ends right after a failed attempt or a Release leaves
// nothing behind. Each batch is bounded by the node timeout.
func (r *runner) drain() {
	v := r.v
	v.Mu.Lock()
	running := r.Running
	r.Running = true
	v.Mu.Unlock()
	if running {
		<-r.kick // from whoever runs the pipeline, when it hands it over or is done
	}
	for r.Conn != nil {
		v.Mu.Lock()
		if r.L.Phase != PhaseOpen || len(r.L.Queue) == 0 {
			v.Mu.Unlock()
			break
		}
		w, dropped := r.L.Next(clock.Quick(v.Clock))
		v.Mu.Unlock()
		v.cancelled(dropped)
		if w != WantSend {
			break
		}
		r.send()
	}
	v.Mu.Lock()
	left := r.L.Queue
	r.L.Queue = nil
	v.Mu.Unlock()
	for _, c := range left {
		deliver(c, &Answer{Vote: vote.Failed, Err: diag.ErrClosed})
	}
	r.hangUp()
}

// Close ends the pipelines and waits for them. A dial or a batch that is out ends
// by the node timeout at the latest.
func (v *Voter) Close() {
	v.Mu.Lock()
	if !v.Closed {
		v.Closed = true
		close(v.done)
	}
	v.Mu.Unlock()
	v.wg.Wait()
}
