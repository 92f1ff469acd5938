package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/sweep"
	"github.com/redlock-go/redlock/internal/chaos/worklog"
)

// This file plays one place of the sweep: a copy runs alone until it is stopped there, and then gets rivals.

// fate is what becomes of the copy that was stopped.
type fate string

const (
	wakesWithin fate = "resumed within the next lease"
	wakesAfter  fate = "resumed after the next lease"
	dies        fate = "killed"
)

// errNotSent is a place that the victim has not come to.
var errNotSent = missed("another copy did not send that request")

// interruption is one play of the sweep.
type interruption struct {
	rehearsal *rehearsal
	place     sweep.Place
	fate      fate
}

// script returns the script for all attempts at the play.
func (i interruption) script() script {
	return func(s *stage, ctx context.Context, f Fault) error {
		err := s.interrupt(ctx, i, f)
		if errors.Is(err, errNotSent) {
			i.place = i.place.WithAnyScript()
		}
		if isUnshown(err) {
			s.isBlocked = len(s.r.readAgain(ctx, s.rehearsed).withLostTTL(s.rehearsed)) > 0
		}
		return err
	}
}

// interrupt stops the victim at a place, and lets it meet its fate.
func (s *stage) interrupt(ctx context.Context, i interruption, f Fault) error {
	s.rehearsed = i.rehearsal.keys
	lift, err := s.runTo(ctx, i.place, i.rehearsal.lock)
	if err != nil {
		return err
	}

	s.note = fmt.Sprintf("stopped %s, and %s", i.place, i.fate)
	if i.fate == dies {
		return s.killVictim(ctx, lift)
	}

	wake := s.pauseVictim(ctx, f.Kind, lift)
	if err := s.startRivals(ctx); err != nil {
		return err
	}
	end := s.began + i.rehearsal.startUp + 3*s.ttl
	if err := s.await(ctx, func() bool { return s.hasRival() || s.now() > end }); err != nil {
		return err
	}
	if !s.hasRival() {
		return unshown("the lock did not come free within three TTLs of the pause") // which is no bug while the victim lives
	}

	s.aimAtRival()
	if i.fate == wakesWithin {
		return s.wakeWithinLease(ctx, wake)
	}
	return s.wakeAfterLease(ctx, wake)
}

// runTo starts the victim, and returns when it has come to the place. lift lets go what is held back there.
func (s *stage) runTo(ctx context.Context, place sweep.Place, lock string) (lift func(), err error) {
	if place.Moment == sweep.InWork {
		if _, err := s.r.fleet.start(victim); err != nil {
			return nil, err
		}
		return func() {}, s.awaitHolder(ctx)
	}

	trap := sweep.NewTrap(place, func() { _ = s.r.fleet.pause(victim) })
	if err := s.startInto(ctx, trap, place.AfterCrash); err != nil {
		return nil, err
	}
	return s.keep(trap.Lift), s.awaitTrap(ctx, trap, place, lock)
}

// startInto lets the victim begin, with the trap on its way to the servers.
func (s *stage) startInto(ctx context.Context, trap *sweep.Trap, isAfterCrash bool) error {
	if !isAfterCrash {
		s.addGates(victim, trap.Gate)
		_, err := s.r.fleet.start(victim)
		return err
	}

	resume, err := s.leaveDeadHolder(ctx)
	if err != nil {
		return err
	}
	s.addGates(victim, trap.Gate)
	resume()
	return nil
}

// awaitTrap returns when the victim is at the place, and aims at its hold.
func (s *stage) awaitTrap(ctx context.Context, trap *sweep.Trap, place sweep.Place, lock string) error {
	// Within its acquire the victim has logged nothing, so a hold without lines stands for it.
	s.aim(worklog.Hold{Lock: lock, Client: s.r.fleet.current(victim).name})
	isVictims := func(h worklog.Hold) bool { return h.Client == s.first.Client }

	end := s.now() + s.patience()
	if err := s.await(ctx, func() bool { return trap.HasSprung() || slices.ContainsFunc(s.holds, isVictims) || s.now() > end }); err != nil {
		return err
	}
	s.r.c.onStarted()

	end = s.now() + place.Due + s.ttl/2
	if err := s.await(ctx, func() bool { return trap.HasSprung() || s.now() > end }); err != nil {
		return err
	}
	if !trap.HasSprung() {
		return errNotSent
	}

	// A lock that asks its servers in turn comes to the next one by a timeout. Without one it stays at the first.
	s.excuse(victim)
	for held := 0; !trap.HasStopped() && trap.Held() > held; {
		held = trap.Held()
		end = s.now() + s.ttl
		if err := s.await(ctx, func() bool { return trap.Held() > held || s.now() > end }); err != nil {
			return err
		}
	}
	s.isOnMinority = !trap.HasStopped()

	s.first.First = s.now()
	s.first.Proven = s.now()
	for _, h := range s.holds {
		if isVictims(h) {
			s.aim(h)
		}
	}
	return nil
}

// pauseVictim makes the stop a fault of the story, and returns what ends it.
func (s *stage) pauseVictim(ctx context.Context, kind Kind, lift func()) (wake func()) {
	deliver := func() {}
	if kind.isByGate() {
		deliver = s.inject(ctx, Fault{Kind: kind, Client: victim})
	}
	resume := s.strike(ctx, Fault{Kind: PauseClient})

	return func() {
		lift()
		deliver()
		// A process that finds its reply when it wakes does not time out, which would hide what it makes of that reply.
		_ = sleep(ctx, max(s.r.c.validity()/50, 50*time.Millisecond))
		resume()
	}
}

// startRivals starts all clients but the victim. They may give up when the victim disturbs their lease.
func (s *stage) startRivals(ctx context.Context) error {
	for client := victim + 1; client < s.r.c.Clients; client++ {
		// Copies that ask in step could race with each other, and end the play before the victim wakes.
		if err := sleep(ctx, raceWindow*3/2); err != nil {
			return err
		}
		if _, err := s.r.fleet.start(client); err != nil {
			return err
		}
		s.excuse(client)
	}
	return nil
}

// wakeAfterLease lets the rival's lease expire before the victim goes on, which then finds the lock free.
func (s *stage) wakeAfterLease(ctx context.Context, wake func()) error {
	s.inject(ctx, Fault{Kind: PauseClient, Client: s.holder()})
	if err := s.outlastLease(ctx); err != nil {
		return err
	}
	if s.first.Last > s.now()-time.Second {
		return errSignalMissed
	}

	wake()
	return s.watchFor(ctx, s.ttl/2)
}

// killVictim kills the victim where it stands, and waits for the lock to come free.
func (s *stage) killVictim(ctx context.Context, lift func()) error {
	s.r.fleet.kill(s.r.fleet.current(victim))
	for _, m := range s.r.field.members {
		m.ways.onSide(s.r.c.sideOf(victim), (*faultproxy.Proxy).Reset) // what was held back is lost
	}
	lift()

	s.strike(ctx, Fault{Kind: KillClient})()
	if err := s.startRivals(ctx); err != nil {
		return err
	}
	if err := s.awaitRival(ctx, func() {}); err != nil {
		return err
	}
	return s.watchFor(ctx, s.ttl/3)
}
