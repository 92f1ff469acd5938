package chaos

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/worklog"
)

// This file plays a scenario once: two clients start, the fault strikes as soon as one holds the lock, and the run
// ends soon after the other has acquired it.

// attempt is what one play of a scenario has seen. It decides how long to watch, and what a run without a violation shows.
type attempt struct {
	ttl     time.Duration
	fault   Kind
	onNodes bool           // the fault hits servers, and not the holder
	first   worklog.Hold   // the hold at which it was aimed
	holds   []worklog.Hold // all of that lock that count
	began   time.Duration  // of the fault
	ended   time.Duration  // of the fault; 0 while it is on
}

// update takes in the holds of the log.
func (a *attempt) update(all []worklog.Hold) {
	a.holds = slices.DeleteFunc(all, func(h worklog.Hold) bool { return h.Lock != a.first.Lock || !h.Counts() })
	a.first = a.holds[slices.IndexFunc(a.holds, func(h worklog.Hold) bool { return h.ID == a.first.ID })]
}

// after returns the first hold that began after the one at which the fault was aimed: of any client, or of another one.
func (a *attempt) after(ofAnother bool) (worklog.Hold, bool) {
	for _, h := range a.holds {
		if h.First > a.first.First && (!ofAnother || h.Client != a.first.Client) {
			return h, true
		}
	}
	return worklog.Hold{}, false
}

// longest is the length of the longest hold, apart from one that was paused.
func (a *attempt) longest() (length time.Duration) {
	for _, h := range a.holds {
		if a.fault != PauseClient || h.ID != a.first.ID {
			length = max(length, h.Last-h.First)
		}
	}
	return length
}

// hasLongHold reports whether the program holds a lock for long enough to meet a fault. One that does not renew has to
// stop before the TTL.
func (a *attempt) hasLongHold() bool { return a.longest() >= a.ttl/2 }

// outlastedTheFault reports whether the key of a holder that was paused or cut off stayed for longer than a TTL and a
// retry, so that the holder did not lose its lock while it was at work.
func (a *attempt) outlastedTheFault() bool {
	next, _ := a.after(false)
	due := min(max(a.ttl*29/20, a.ttl+time.Second), a.ttl*19/10)
	return (a.fault == PauseClient || a.fault == CutClient) && next.First > a.began+due
}

// isComplete reports whether both clients have had the time to write beside each other.
func (a *attempt) isComplete(now time.Duration) bool {
	rival, came := a.after(true)
	if !came || a.ended == 0 || now < max(a.ended, rival.First)+a.ttl/3 {
		return false
	}
	return a.hasLongHold() || now > rival.First+a.ttl
}

// keepsTheLock reports whether the first holder leaves the other client no turn: it has acquired the lock again, or
// holds it much longer than it was asked to.
func (a *attempt) keepsTheLock() bool {
	_, again := a.after(false)
	_, passed := a.after(true)
	return a.ended != 0 && !passed && (again || a.first.Last-a.first.First > a.ttl*5/2)
}

// ignoresSignal reports whether the holder has worked on for a TTL while it should have been paused or dead.
func (a *attempt) ignoresSignal() bool {
	_, passed := a.after(true)
	isDown := a.fault == KillClient || a.fault == PauseClient && a.ended == 0
	return isDown && !passed && a.first.Proven > a.began+a.ttl*5/4 && a.first.Proven < a.began+a.ttl*7/5
}

// withoutHolder is the time from the first hold to the next. There is none if an earlier hold outlasts its beginning: the
// fault may be aimed at the later of two holders.
func (a *attempt) withoutHolder() (gap time.Duration, known bool) {
	next, known := a.after(false)
	if !known {
		return 0, slices.ContainsFunc(a.holds, func(h worklog.Hold) bool { return h.ID != a.first.ID && h.Last >= a.first.First })
	}
	return max(0, next.First-a.first.Proven), known
}

// missed returns why an attempt without a violation shows nothing, or "".
func (a *attempt) missed() string {
	next, _ := a.after(false)
	endedBefore := a.first.Last < a.ended && next.First < a.ended+a.ttl/2
	switch {
	case !a.hasLongHold():
		return fmt.Sprintf("the fault missed the hold, since no hold of %q lasted longer than %.2f s; hold the lock for $CHAOS_HOLD seconds, "+
			"or for more than half the TTL if you do not renew it", a.first.Lock, a.longest().Seconds())
	case a.outlastedTheFault():
		return "the holder did not lose its lock in time; ask for a TTL of $CHAOS_TTL seconds, and retry a refused lock several times within it"
	case a.wasLate() && (a.wasClose() || endedBefore):
		return fmt.Sprintf("the fault missed the hold, since it took %.1f s; try a longer --ttl", (a.ended - a.began).Seconds())
	}
	return ""
}

// wasLate reports whether the servers' fault was complete only after the holder's first renewal, which may have noticed
// the loss, or mended it.
func (a *attempt) wasLate() bool { return a.onNodes && a.ended > a.first.First+a.ttl/3 }

// wasClose reports whether the lock was free before the first lease could have expired, so that only the holder's quick
// stop kept two holders apart. That is a race, which another attempt may decide otherwise.
func (a *attempt) wasClose() bool {
	next, came := a.after(false)
	return a.onNodes && came && next.First < a.first.First+a.ttl*9/10
}

// direct plays the run's scenario.
func (r *run) direct(ctx context.Context) (Result, error) {
	if r.c.scenario.setsClocks && r.c.noClocks {
		return Result{Verdict: NotRun, Reason: r.field.noClocks.Error()}, nil
	}
	before, during := r.c.scenario.faults(r.c)
	endBefore := func() {}
	if before.Kind != "" {
		endBefore = sync.OnceFunc(r.begin(ctx, &before))
	}
	defer endBefore()
	if err := r.fleet.startAll(ctx); err != nil {
		return Result{}, err
	}
	first, err := r.awaitHolder(ctx)
	if err != nil {
		return Result{}, err
	}
	if first.Client != clientName(0) {
		during.Client = 1
	}
	holder := r.fleet.current(during.Client)
	a := &attempt{ttl: r.c.TTL, fault: during.Kind, onNodes: len(during.Nodes) > 0, first: first, began: r.clock.now()}
	watching, stop := context.WithCancel(ctx)
	ended := make(chan time.Duration, 1)
	var striking sync.WaitGroup
	striking.Go(func() {
		if during.Kind != "" {
			r.fleet.excuse(during.Client)
			end := r.begin(ctx, &during)
			_ = sleep(watching, during.For)
			end()
		}
		endBefore()
		ended <- r.clock.now()
	})
	unshown := r.watch(ctx, a, during.Client, ended)
	stop()
	striking.Wait()
	out, err := r.judgeLog(ctx, judge.Window{})
	if err != nil {
		return Result{}, err
	}
	if during.Kind == EvictVolatile {
		unshown = cmp.Or(r.eviction.missed(first.Lock), unshown)
	}
	out.weigh(a, unshown)
	switch {
	case out.Verdict != Clean:
	case holder.err != nil:
		out.Reason = fmt.Sprintf("the holder ended after the fault (%v)", holder.cmd.ProcessState)
	case during.Kind == "" && a.longest() < a.ttl:
		out.Reason = "the program ended its work within the TTL, so no renewal was tested"
	}
	return out, nil
}

// weigh adds what an attempt has seen to its result. unshown is why watching it was given up, or "".
func (r *Result) weigh(a *attempt, unshown string) {
	if gap, known := a.withoutHolder(); known {
		withoutHolder := seconds(gap)
		r.withoutHolder = &withoutHolder
	}
	if r.Verdict == Violated {
		return
	}
	failed := slices.IndexFunc(r.Faults, func(f FaultRecord) bool { return f.Error != "" })
	switch {
	case failed >= 0:
		r.Verdict, r.Reason, r.mayRepeat = Nothing, r.Faults[failed].Failure(), !r.Theirs
	case unshown != "":
		r.Verdict, r.Reason = Nothing, unshown
	case r.Verdict == Clean:
		r.mayRepeat = a.wasLate() || a.wasClose() || a.missed() != ""
		r.showsNothing(a.missed())
	}
}

// watch follows an attempt to its end. It returns why it gave up, or "".
func (r *run) watch(ctx context.Context, a *attempt, holder int, ended <-chan time.Duration) (unshown string) {
	patience := r.c.TTL + r.c.quarantine() + startUp
	killed := time.Duration(0)
	for sleep(ctx, 5*lookEvery) == nil {
		select {
		case a.ended = <-ended:
		default:
		}
		a.update(r.witness.holds())
		_, passed := a.after(true)
		switch now := r.clock.now(); {
		case r.witness.hasViolation():
			_ = sleep(ctx, r.c.TTL/10) // so that the story shows more than an instant
			a.update(r.witness.holds())
			return ""
		case a.isComplete(now):
			return ""
		case a.ignoresSignal():
			return "the fault missed the holder, which worked on; signals reach only the program's process group, and no container"
		case killed == 0 && a.keepsTheLock():
			killed = now
			r.strike(ctx, &Fault{Kind: KillClient, Client: holder})
		case a.ended != 0 && !passed && now > cmp.Or(killed, max(a.ended, a.first.Last))+patience:
			return fmt.Sprintf("no other client acquired the lock within %.0f s; its key may have no TTL, or a longer one than $CHAOS_TTL, "+
				"or the program may not reconnect%s", patience.Seconds(), r.fleet.lastWords())
		}
	}
	return ""
}

// circumstance names the fault under which the lock is to be acquired, as the end of a sentence.
func (r *run) circumstance() string {
	if r.c.scenario == nil {
		return ""
	}
	switch before, _ := r.c.scenario.faults(r.c); before.Kind {
	case Refuse:
		return ", while a minority of the servers refused connections"
	case StallReplicas:
		return ", while the replicas lagged"
	}
	return ""
}
