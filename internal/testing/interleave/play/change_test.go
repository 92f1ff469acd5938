//go:build instrumented

package play

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/interleave"
)

// This file is runs in which the operator gives a deployment another setting, by Reseal or
// by Reconfigure, while clients of the old one and of the new one are at work.

// long is the old TTL where the new one is shorter: with it the old quarantine is the longer.
const long = 4 * time.Second

func (w *world) playChange() {
	w.serve(5)
	was, is := setting{nodes: 3, ttl: 10 * ttl}, setting{nodes: 5, ttl: 10 * ttl, list: 1}
	reseals := w.rand.IntN(2) == 0
	if reseals {
		was, is = setting{nodes: 5, ttl: long}, setting{nodes: 5, ttl: ttl}
	}
	run := func(set setting) {
		p := w.begin(set)
		for i := range p.cut {
			p.cut[i] = w.rand.IntN(6) == 0
		}
		w.all.Go(func() { p.changing(w.all.Go) })
	}

	operator, first := w.begin(is), w.begin(was)
	w.init(first)
	saved := w.snapshots()

	// Clients of the old setting are at work when the operator applies the new one.
	run(was)
	run(was)
	interleave.Sleep(w.upTo(time.Second))

	apply := func() error {
		if reseals {
			return operator.l.Reseal(context.Background())
		}
		return operator.l.Reconfigure(context.Background(), operator.list(was.nodes))
	}
	for apply() != nil {
		interleave.Sleep(ttl)
	}

	w.is, w.changed = is, time.Now()
	seal, _, _ := w.nodes[0].Get("redlock:seal:lock:")
	w.seal = strings.Split(seal, "|")

	// Nodes forget the change, while clients of both settings start.
	for range 5 {
		interleave.Sleep(w.upTo(2 * time.Second))
		w.forget(was.nodes, &saved)
		run(is)
		run(was) // it has not heard of the change
		interleave.Sleep(w.upTo(4 * time.Second))
	}

	// The faults end, and the deployment must settle on the new setting.
	w.calm = true
	w.s.Calm()
	w.all.Wait()
	_ = first.l.Close()
	w.settles(operator, apply)
	w.emptyOutdated()
	w.regainVotes(operator)
}

// forget restarts some nodes without their data, and one of a run with what it had before the
// change. One of those that the old setting has too remembers the new one: when none does,
// nobody can tell which it was.
func (w *world) forget(old int, saved *[]memnode.Snapshot) {
	for _, i := range w.rand.Perm(len(w.nodes))[:w.rand.IntN(4)] {
		others := 0
		for k := range old {
			if k != i && w.knows(k) {
				others++
			}
		}
		if others == 0 {
			continue
		}
		w.nodes[i].Forget()
		if *saved != nil && w.rand.IntN(4) == 0 {
			w.nodes[i].KeepSnapshots() // an append-only file would have the change
			w.nodes[i].Restore((*saved)[i])
			*saved = nil
		}
	}
}

// knows reports whether a node has the seal of the new setting.
func (w *world) knows(i int) bool {
	seal, _, _ := w.nodes[i].Get("redlock:seal:lock:")
	f := strings.Split(seal, "|")
	return len(f) > 3 && f[2] == w.seal[2] && f[3] == w.seal[3]
}

// emptyOutdated restarts the nodes empty that lack the seal of the new setting, as an operator has to.
func (w *world) emptyOutdated() {
	for i, n := range w.nodes {
		if !w.knows(i) {
			n.Forget()
		}
	}
}

// changing is a process among others: it ends after a while, whatever it holds.
func (p *process) changing(start func(func())) {
	for range 2 {
		start(p.caller)
	}
	interleave.Sleep(p.w.upTo(6 * time.Second))
	p.close()
}

// settles insists that a deployment works again when its nodes do. What came back with an
// older seal is the operator's to change again, or to restart empty where the refusal says so.
func (w *world) settles(p *process, apply func() error) {
	defer w.calling("the last Acquire")()
	ctx, cancel := context.WithTimeout(context.Background(), 3*long)
	defer cancel()

	var refusal error
	for {
		lease, err := p.l.Acquire(ctx, "a")
		switch {
		case err == nil:
			_ = lease.Release(context.Background())
			return
		case errors.Is(err, redlock.ErrConfig) && ctx.Err() == nil:
			if refusal = apply(); refusal != nil && strings.Contains(refusal.Error(), "restart that one empty") {
				w.emptyOutdated()
			}
			interleave.Sleep(ttl)
		default:
			w.violated("nobody gets in any more: %v; the repeated change: %v", err, refusal)
			return
		}
	}
}
