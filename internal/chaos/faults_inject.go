package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/runclock"
	"github.com/redlock-go/redlock/internal/chaos/testbed"
)

// This file carries out the schedule of random faults. It also begins, undoes and records each single fault, for the
// scenarios too. It makes the faults of clients itself, and leaves those of nodes to the testbed.

// injectSchedule carries out the schedule. A fault begins at its time, or once the earlier faults of its targets are
// over, and is left out if only the fault-free end remains by then. On return everything is undone, but nodes may still
// be in quarantine.
func (r *run) injectSchedule(ctx context.Context) {
	end := r.began + r.c.For - r.c.Quiet
	inTime, cancel := context.WithTimeout(ctx, end-r.clock.Now())
	defer cancel()

	var injecting sync.WaitGroup
	last := make(map[faultTarget]chan struct{})
	for _, f := range r.schedule {
		_ = runclock.Sleep(inTime, r.began+f.At-r.clock.Now())

		// The fault queues behind the last one of each of its targets. That is done here and not in its goroutine, so
		// that the order is the schedule's.
		over := make(chan struct{})
		var earlier []chan struct{}
		for _, t := range r.c.targets(&f) {
			if last[t] != nil {
				earlier = append(earlier, last[t])
			}
			last[t] = over
		}

		injecting.Go(func() {
			defer close(over)
			for _, over := range earlier {
				<-over
			}
			if inTime.Err() != nil {
				r.skip()
				return
			}

			f.For = min(f.For, end-r.clock.Now())
			r.injectAndUndo(ctx, &f)

			// The fault of a user's node occupies its targets until the node votes again, so that two are never out at
			// once.
			if f.Kind == fault.CommandKill {
				_ = runclock.Sleep(inTime, r.c.othersQuarantine())
			}
			if f.Kind.IsByCommand() {
				r.testbed.AwaitRecovery(inTime)
			}
		})
	}
	injecting.Wait()
}

// faultTarget is something that can have only one fault at a time.
type faultTarget struct {
	what  string
	index int
}

// targets are what a fault occupies until it is undone.
func (c Config) targets(f *fault.Fault) []faultTarget {
	if len(f.Nodes) == 0 {
		return []faultTarget{{"client", f.Client}}
	}

	var all []faultTarget
	for _, i := range f.Nodes {
		all = append(all, faultTarget{"node", i})
	}

	// A Cluster agrees on one change at a time. A user's nodes are harmed one at a time, which always leaves a quorum.
	if c.reconfiguresCluster(f.Kind) || f.Kind.IsByCommand() {
		all = append(all, faultTarget{what: "deployment"})
	}
	return all
}

func (r *run) skip() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.skipped++
}

// injectAndUndo makes a fault, and undoes it after its time.
func (r *run) injectAndUndo(ctx context.Context, f *fault.Fault) {
	end := r.beginFault(ctx, f)
	if !isMaintenance(f.Kind) {
		_ = runclock.Sleep(ctx, f.For)
	}
	end()
}

// beginFault makes a fault. end undoes and records it.
func (r *run) beginFault(ctx context.Context, f *fault.Fault) (end func()) {
	r.countActive(1)
	rec := FaultRecord{AtMillis: r.clock.Now().Milliseconds(), Kind: f.Kind, Node: r.nodeNames(f), Client: r.clientName(f), OneSide: f.OneSide, Hit: f.Nodes}
	if err := r.eachTarget(f, func(i int) error { return r.apply(ctx, f, i) }); err != nil {
		rec.Error = err.Error()
	}

	return func() {
		// A fault is undone even after an interrupt, so that no server is left hanging. Self-hosted groups and Clusters
		// are not waited for then: they end with the run, and take long to recover.
		after, cancel := context.WithTimeout(context.WithoutCancel(ctx), testbed.UndoTimeout)
		defer cancel()
		isMoot := ctx.Err() != nil && r.c.replicated()
		if isMoot {
			cancel()
		}

		if err := r.eachTarget(f, func(i int) error { return r.undo(after, f, i) }); err != nil && !isMoot {
			r.fail(&UndoError{rec, err})
		}
		rec.Millis = r.clock.Now().Milliseconds() - rec.AtMillis
		r.record(rec)
	}
}

// UndoError ends a run in which a fault could not be undone.
type UndoError struct {
	Fault FaultRecord
	Err   error
}

func (e *UndoError) Error() string {
	return fmt.Sprintf("chaos: %s of %s could not be undone: %v", e.Fault.Kind, e.Fault.Target(), e.Err)
}

func (e *UndoError) Unwrap() error { return e.Err }

func (r *run) countActive(more int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.active += more
}

func (r *run) record(rec FaultRecord) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.active--
	r.done = append(r.done, rec)
}

// eachTarget calls do for the fault's client, or for all its nodes at once: a majority has to fail within one hold.
func (r *run) eachTarget(f *fault.Fault, do func(int) error) error {
	if len(f.Nodes) == 0 {
		return do(f.Client)
	}
	if r.c.affectsAllVotes(f.Kind) {
		return do(0) // the first shard does it for all
	}

	errs := make([]error, len(f.Nodes))
	var wg sync.WaitGroup
	for i, node := range f.Nodes {
		wg.Go(func() { errs[i] = do(node) })
		if f.Kind == fault.ReplaceMaster && r.c.Deployment == testbed.Cluster {
			wg.Wait() // a promotion needs the votes of the other masters
		}
	}
	wg.Wait()
	return errors.Join(errs...)
}

func (r *run) nodeNames(f *fault.Fault) string {
	var names []string
	for _, i := range f.Nodes {
		names = append(names, r.testbed.Members[i].Name)
	}
	return strings.Join(names, ", ")
}

func (r *run) clientName(f *fault.Fault) string {
	isAimed := f.OneSide && r.c.scenario != nil // in a scenario, a side has only one client
	if len(f.Nodes) > 0 && !isAimed {
		return ""
	}
	return clientName(f.Client)
}

// apply begins a fault at node i, or at client i if the fault has no nodes.
func (r *run) apply(ctx context.Context, f *fault.Fault, i int) error {
	switch f.Kind {
	case fault.PauseClient:
		return r.clients.current(i).pause()
	case fault.KillClient:
		return r.clients.replace(i)
	case fault.CutClient:
		r.testbed.CutSide(r.c.sideOf(i))
		return nil
	}
	if f.Kind.IsByGate() { // the script makes the fault itself
		return nil
	}

	err := r.testbed.Apply(ctx, f, i, r.c.sideOf(f.Client))

	// Servers that are left half upgraded or half resized are not the deployment that the run claims to test.
	if err != nil && slices.Contains([]fault.Kind{fault.RollingUpgrade, fault.AddMaster, fault.RemoveMaster}, f.Kind) {
		r.abort(fmt.Errorf("chaos: %s could not be finished: %w", f.Kind, err))
	}
	return err
}

// undo ends a fault at one node, or client.
func (r *run) undo(ctx context.Context, f *fault.Fault, i int) error {
	switch {
	case f.Kind == fault.PauseClient:
		r.traffic.NoteWake(r.clients.current(i).name, time.Now())
		r.clients.current(i).resume()
		return nil
	case f.Kind == fault.CutClient:
		r.testbed.HealSide(r.c.sideOf(i))
		return nil
	case f.Kind == fault.KillClient, f.Kind.IsByGate(), isMaintenance(f.Kind):
		return nil
	}

	return r.testbed.Undo(ctx, f, i)
}
