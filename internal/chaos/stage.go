package chaos

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/worklog"
)

// This file has the steps of which the scripts of scenarios are made.

// errViolated ends a script, since a rule is broken.
var errViolated = errors.New("a rule is broken")

// stage is one play of a scenario. Only the goroutine of its script uses it.
type stage struct {
	attempt
	r *run

	endBefore func()     // ends the fault under which the lock is acquired
	ends      []func()   // of all that was begun; each may be called again
	excused   []*process // the copies that a fault has hit

	breaches []judge.Violation // the violations that the order of the lines does not show
	note     string            // for the row, unless the attempt shows nothing
}

func (s *stage) now() time.Duration { return s.r.clock.now() }

// patience is how long a lock may take to pass on.
func (s *stage) patience() time.Duration { return s.ttl + s.r.c.quarantine() + startUp }

// holder returns the index of the client whose hold the fault is aimed at.
func (s *stage) holder() int {
	name, _, _ := strings.Cut(s.first.Client, "#")
	for i := range s.r.c.Clients {
		if clientName(i) == name {
			return i
		}
	}
	return 0 // the work log accepts no other names
}

// aim makes another hold the one that the next fault meets.
func (s *stage) aim(h worklog.Hold) { s.first, s.fault, s.began, s.ended = h, "", 0, 0 }

// look takes in all that the clients have written so far.
func (s *stage) look() {
	s.r.witness.catchUp()
	s.update(s.r.witness.holds())
}

// await follows the log until isDone reports true. An error ends the script.
func (s *stage) await(ctx context.Context, isDone func() bool) error {
	for {
		s.look()
		switch {
		case s.r.witness.hasViolation():
			return errViolated
		case s.ignoresSignal():
			return unshown("the fault missed the holder, which worked on; signals reach only the program's process group, and no container")
		case isDone():
			return nil
		}
		if err := sleep(ctx, 3*lookEvery); err != nil {
			return err
		}
	}
}

// watchFor follows the log for a time.
func (s *stage) watchFor(ctx context.Context, length time.Duration) error {
	end := s.now() + length
	return s.await(ctx, func() bool { return s.now() >= end })
}

// keep remembers what ends something that was begun, and returns it.
func (s *stage) keep(end func()) func() {
	end = sync.OnceFunc(end)
	s.ends = append(s.ends, end)
	return end
}

// endAll ends what a script has left on, the latest first.
func (s *stage) endAll() {
	for _, end := range slices.Backward(s.ends) {
		end()
	}
}

// inject makes a fault. A copy that it hits may give up.
func (s *stage) inject(ctx context.Context, f Fault) (end func()) {
	if len(f.Nodes) == 0 || f.OneSide {
		s.excused = append(s.excused, s.r.fleet.excuse(f.Client))
	}
	return s.keep(s.r.begin(ctx, &f))
}

// strike makes the fault of the scenario, at the holder.
func (s *stage) strike(ctx context.Context, f Fault) (end func()) {
	f.Client, s.fault, s.began = s.holder(), f.Kind, s.now()
	undo := s.inject(ctx, f)
	return func() {
		undo()
		s.ended = s.now()
	}
}

// stopRivals pauses all copies but the holder. That is no fault, and no story tells of it: a copy that was refused the
// lock only asks again later.
func (s *stage) stopRivals() (resume func()) {
	var rivals []int
	for i := range s.r.c.Clients {
		if i != s.holder() && s.r.fleet.pause(i) == nil {
			rivals = append(rivals, i)
		}
	}
	return s.keep(func() {
		for _, i := range rivals {
			s.r.fleet.resume(i)
		}
	})
}

// awaitHolder aims at the first hold.
func (s *stage) awaitHolder(ctx context.Context) error {
	first, err := s.r.awaitHolder(ctx)
	if err != nil {
		return err
	}
	s.aim(first)
	s.r.c.onHold()
	spans := func() bool { return slices.ContainsFunc(s.holds, worklog.Hold.Spans) }
	end := s.now() + s.ttl
	if err := s.await(ctx, func() bool { return spans() || s.now() > end }); err != nil || spans() {
		return err
	}
	return unshown(sparseLog)
}

// awaitRival returns when another client has acquired the lock. unblock is called once if the holder leaves it no turn.
func (s *stage) awaitRival(ctx context.Context, unblock func()) error {
	since, isUnblocked := s.now(), false
	err := s.await(ctx, func() bool {
		if !isUnblocked {
			if since = max(since, s.first.Last); s.keepsTheLock() {
				unblock()
				since, isUnblocked = s.now(), true
			}
		}
		return s.hasRival() || s.now() > since+s.patience()
	})
	if err != nil || s.hasRival() {
		return err
	}
	return unshown("no other client acquired the lock within %.0f s; its key may have no TTL, or a longer one than $CHAOS_TTL, "+
		"or the program may not reconnect%s", s.patience().Seconds(), s.r.fleet.blame("").lastWords())
}

// awaitHandOver aims at a hold that has just begun, and has followed one of another client. Both clients are then known
// to compete, however slowly they start. A holder that keeps the lock is paused until it has lost it.
func (s *stage) awaitHandOver(ctx context.Context) error {
	resume := func() {}
	err := s.awaitRival(ctx, func() { resume = s.inject(ctx, Fault{Kind: PauseClient, Client: s.holder()}) })
	if resume(); err != nil {
		return err
	}
	rival, _ := s.rival()
	s.aim(rival)
	return nil
}

// follow watches from the end of the fault until a rival has held the lock for a while. A holder that keeps the lock is killed.
func (s *stage) follow(ctx context.Context) error {
	s.ended = max(s.ended, s.now())
	if err := s.awaitRival(ctx, func() { s.inject(ctx, Fault{Kind: KillClient, Client: s.holder()})() }); err != nil {
		return err
	}
	if err := s.await(ctx, func() bool { return s.isComplete(s.now()) }); err != nil {
		return err
	}
	return s.checkLongHold()
}

// accuse ends a script with a violation that the order of the lines does not show.
func (s *stage) accuse(rule string, at time.Duration, text string, holds ...worklog.Hold) error {
	v := judge.Violation{Rule: rule, Name: s.first.Lock, At: at, Text: text}
	for _, h := range holds {
		v.Ops = append(v.Ops, h.Acquire())
	}
	s.breaches = append(s.breaches, v)
	return errViolated
}
