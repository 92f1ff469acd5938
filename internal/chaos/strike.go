package chaos

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// undoing bounds how long a fault takes to be undone, on a machine with load.
const undoing = 30 * time.Second

// storm carries out the schedule. When it returns everything is undone; nodes
// may be in quarantine still.
func (r *run) storm(ctx context.Context) {
	var striking, recovering sync.WaitGroup
	watch, cancel := context.WithCancel(ctx)
	made := make(map[Kind]int)
	var late []*Fault // whose servers were not sound again in time
	firstOfKind := func(f *Fault) bool { return made[f.Kind] == 0 && f.Kind != ReplicaPeer && r.inTime(f) }
	owed := false // a kind still waits for its first turn, so no fault of a node is repeated
	begin := func(f *Fault) bool {
		if owed && len(f.Nodes) > 0 && made[f.Kind] > 0 || !r.admit(f) {
			return false
		}
		made[f.Kind]++
		striking.Go(func() {
			r.strike(ctx, f)
			recovering.Go(func() { r.recover(watch, f) })
		})
		return true
	}
	// until waits for a time of the schedule. Late faults do not wait for it: with few kinds it may be far.
	until := func(at time.Duration) error {
		for {
			left := at - (r.clock.now() - r.began)
			if err := sleep(ctx, min(left, settle)); err != nil {
				return err
			}
			owed = slices.ContainsFunc(late, firstOfKind)
			late = slices.DeleteFunc(late, func(f *Fault) bool { return f.Kind != ReplicaPeer && r.inTime(f) && begin(f) })
			if left <= settle {
				return nil
			}
		}
	}
	for i := range r.schedule {
		f := &r.schedule[i]
		if until(f.At) != nil {
			r.skipped += len(r.schedule) - i
			break
		}
		if f.Kind == ReplicaPeer && made[f.Kind] == 0 && r.insist(ctx, f, begin) {
			continue
		}
		if !begin(f) {
			late = append(late, f)
		}
	}
	_ = until(r.c.For - r.c.Quiet)
	r.skipped += len(late)
	striking.Wait()
	cancel() // from now on nothing is hit, so nobody asks who is sound
	recovering.Wait()
}

// insist holds the schedule up for a fault that costs two votes: among other faults it would
// never find both places free.
func (r *run) insist(ctx context.Context, f *Fault, begin func(*Fault) bool) bool {
	for end := r.clock.now() + undoing; !begin(f); {
		if sleep(ctx, 50*time.Millisecond) != nil || r.clock.now() > end || !r.inTime(f) {
			return false
		}
	}
	return true
}

// inTime says that a fault may still be made after its time: it ends with the others.
func (r *run) inTime(f *Fault) bool {
	return r.clock.now()-r.began+f.For < r.c.For-r.c.Quiet
}

// admit reports whether a fault may be made now. The schedule keeps to the
// profile, but a server may have taken longer to come back than it was given,
// and then the fault has to wait.
func (r *run) admit(f *Fault) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	faulty, affected := 0, f.affected()
	for i, faults := range r.busy {
		if faults > 0 && slices.Contains(f.Nodes, i) {
			return false
		}
		if faults > 0 || slices.Contains(affected, i) {
			faulty++
		}
	}
	upsets := r.c.upsets(f.Kind)
	grown, possible := f.Kind.resize(r.grown)
	tooMany := r.c.Profile == Assume && len(f.Nodes) > 0 && faulty > minority(len(r.busy)) && !r.c.everywhere(f.Kind)
	if tooMany || !possible || upsets && r.upset {
		return false
	}
	r.upset, r.grown = r.upset || upsets, grown
	for _, i := range affected {
		r.busy[i]++
	}
	r.active++
	return true
}

// affected are the nodes whose votes a fault costs: a master abstains when it gets its first replica.
func (f *Fault) affected() []int {
	if f.Kind == ReplicaPeer {
		return append([]int{f.Peer}, f.Nodes...)
	}
	return f.Nodes
}

// strike makes a fault and undoes it.
func (r *run) strike(ctx context.Context, f *Fault) {
	rec := FaultRecord{AtMillis: r.clock.now().Milliseconds(), Kind: f.Kind, Node: r.nodeNames(f), Client: r.clientName(f), Hit: f.Nodes}
	err := r.each(f, func(i int) error { return r.hit(ctx, f, i) })
	if !f.Kind.ordinary() {
		_ = sleep(ctx, f.For)
	}
	// A run that is cancelled leaves no server hanging either, but for groups and Clusters,
	// which end with it and take long to be whole again.
	after, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoing)
	defer cancel()
	if ctx.Err() != nil && r.c.replicated() {
		cancel()
	}
	if undo := r.each(f, func(i int) error { return r.undo(after, f, i) }); undo != nil {
		r.fail(fmt.Errorf("chaos: %s of %s%s could not be undone: %w", f.Kind, rec.Node, rec.Client, undo))
	}
	if err != nil {
		rec.Error = err.Error()
	}
	rec.Millis = r.clock.now().Milliseconds() - rec.AtMillis
	r.mu.Lock()
	defer r.mu.Unlock()
	r.active--
	r.upset = r.upset && !r.c.upsets(f.Kind)
	r.done = append(r.done, rec)
}

// each does something for all that a fault hits, at once: a majority has to be
// gone within one hold.
func (r *run) each(f *Fault, do func(int) error) error {
	if len(f.Nodes) == 0 {
		return do(f.Client)
	}
	if r.c.everywhere(f.Kind) {
		return do(0) // the first shard does it for all
	}
	errs := make([]error, len(f.Nodes))
	var wg sync.WaitGroup
	for i, node := range f.Nodes {
		wg.Go(func() { errs[i] = do(node) })
	}
	wg.Wait()
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *run) nodeNames(f *Fault) string {
	var names []string
	for _, i := range f.Nodes {
		names = append(names, r.field.members[i].name)
	}
	return strings.Join(names, ", ")
}

func (r *run) clientName(f *Fault) string {
	if len(f.Nodes) > 0 {
		return ""
	}
	return clientName(f.Client)
}

// recover waits until the nodes of a fault are sound again.
func (r *run) recover(ctx context.Context, f *Fault) {
	if len(f.Nodes) == 0 {
		return
	}
	wait := f.Faulty - f.For
	beyond := r.c.Profile != Assume
	if beyond {
		wait = settle
	}
	for sleep(ctx, wait) == nil {
		well := beyond // nothing is well there
		if !well {
			sound := r.field.sound(ctx)
			well = !slices.ContainsFunc(f.affected(), func(i int) bool { return !sound[i] })
		}
		if well {
			r.mu.Lock()
			for _, i := range f.affected() {
				r.busy[i]--
			}
			r.mu.Unlock()
			return
		}
		wait = 100 * time.Millisecond
	}
}
