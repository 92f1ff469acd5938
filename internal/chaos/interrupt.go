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
var errNotSent = missedByChance("another copy did not send that request")

// interruption is one play of the sweep.
type interruption struct {
	solo  *soloRun
	place sweep.Place
	fate  fate
}

// script returns the script for all attempts at the play.
func (i interruption) script() script {
	return func(s *scenarioPlay, ctx context.Context, f Fault) error {
		err := s.interrupt(ctx, i, f)
		if errors.Is(err, errNotSent) {
			i.place = i.place.WithAnyScript()
		}
		if isNothingShown(err) {
			s.isBlocked = len(s.r.readAgain(ctx, s.soloKeys).withLostTTL(s.soloKeys)) > 0
		}
		return err
	}
}

// interrupt stops the victim at a place, and lets it meet its fate.
func (s *scenarioPlay) interrupt(ctx context.Context, i interruption, f Fault) error {
	s.soloKeys = i.solo.keys
	lift, err := s.runTo(ctx, i.place, i.solo.lock)
	if err != nil {
		return err
	}

	s.note = fmt.Sprintf("stopped %s, and %s", i.place, i.fate)
	if i.fate == dies {
		return s.killSweptClient(ctx, lift)
	}

	wake := s.pauseSweptClient(ctx, f.Kind, lift)
	if err := s.startRivals(ctx); err != nil {
		return err
	}
	end := s.began + i.solo.startUp + 3*s.ttl
	if err := s.await(ctx, func() bool { return s.hasRival() || s.now() > end }); err != nil {
		return err
	}
	if !s.hasRival() {
		return nothingShown("the lock did not come free within three TTLs of the pause") // which is no bug while the victim lives
	}

	s.targetRival()
	if i.fate == wakesWithin {
		return s.wakeWithinLease(ctx, wake)
	}
	return s.wakeAfterLease(ctx, wake)
}

// runTo starts the victim, and returns when it has come to the place. lift lets go what is held back there.
func (s *scenarioPlay) runTo(ctx context.Context, place sweep.Place, lock string) (lift func(), err error) {
	if place.Moment == sweep.InWork {
		if _, err := s.r.clients.start(sweptClient); err != nil {
			return nil, err
		}
		return func() {}, s.awaitHolder(ctx)
	}

	trap := sweep.NewTrap(place, func() { _ = s.r.clients.pause(sweptClient) })
	if err := s.startWithTrap(ctx, trap, place.AfterCrash); err != nil {
		return nil, err
	}
	return s.deferEnd(trap.Lift), s.awaitTrap(ctx, trap, place, lock)
}

// startWithTrap lets the victim begin, with the trap on its way to the servers.
func (s *scenarioPlay) startWithTrap(ctx context.Context, trap *sweep.Trap, isAfterCrash bool) error {
	if !isAfterCrash {
		s.addGates(sweptClient, trap.Gate)
		_, err := s.r.clients.start(sweptClient)
		return err
	}

	resume, err := s.leaveDeadHolder(ctx)
	if err != nil {
		return err
	}
	s.addGates(sweptClient, trap.Gate)
	resume()
	return nil
}

// awaitTrap returns when the victim is at the place, and aims at its hold.
func (s *scenarioPlay) awaitTrap(ctx context.Context, trap *sweep.Trap, place sweep.Place, lock string) error {
	// Within its acquire the victim has logged nothing, so a hold without lines stands for it.
	s.setTarget(worklog.Hold{Lock: lock, Client: s.r.clients.current(sweptClient).name})
	isOfSweptClient := func(h worklog.Hold) bool { return h.Client == s.target.Client }

	end := s.now() + s.patience()
	if err := s.await(ctx, func() bool { return trap.HasSprung() || slices.ContainsFunc(s.holds, isOfSweptClient) || s.now() > end }); err != nil {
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
	s.allowExit(sweptClient)
	for held := 0; !trap.HasStopped() && trap.Held() > held; {
		held = trap.Held()
		end = s.now() + s.ttl
		if err := s.await(ctx, func() bool { return trap.Held() > held || s.now() > end }); err != nil {
			return err
		}
	}
	s.isOnMinority = !trap.HasStopped()

	s.target.First = s.now()
	s.target.Proven = s.now()
	for _, h := range s.holds {
		if isOfSweptClient(h) {
			s.setTarget(h)
		}
	}
	return nil
}

// pauseSweptClient makes the stop a fault of the story, and returns what ends it.
func (s *scenarioPlay) pauseSweptClient(ctx context.Context, kind Kind, lift func()) (wake func()) {
	deliver := func() {}
	if kind.isByGate() {
		deliver = s.inject(ctx, Fault{Kind: kind, Client: sweptClient})
	}
	resume := s.injectAtHolder(ctx, Fault{Kind: PauseClient})

	return func() {
		lift()
		deliver()
		// A process that finds its reply when it wakes does not time out, which would hide what it makes of that reply.
		_ = sleep(ctx, max(s.r.c.validity()/50, 50*time.Millisecond))
		resume()
	}
}

// startRivals starts all clients but the victim. They may give up when the victim disturbs their lease.
func (s *scenarioPlay) startRivals(ctx context.Context) error {
	for client := sweptClient + 1; client < s.r.c.Clients; client++ {
		// Copies that ask in step could race with each other, and end the play before the victim wakes.
		if err := sleep(ctx, raceWindow*3/2); err != nil {
			return err
		}
		if _, err := s.r.clients.start(client); err != nil {
			return err
		}
		s.allowExit(client)
	}
	return nil
}

// wakeAfterLease lets the rival's lease expire before the victim goes on, which then finds the lock free.
func (s *scenarioPlay) wakeAfterLease(ctx context.Context, wake func()) error {
	s.inject(ctx, Fault{Kind: PauseClient, Client: s.holder()})
	if err := s.outlastLease(ctx); err != nil {
		return err
	}
	if s.target.Last > s.now()-time.Second {
		return errSignalMissed
	}

	wake()
	return s.watchFor(ctx, s.ttl/2)
}

// killSweptClient kills the victim where it stands, and waits for the lock to come free.
func (s *scenarioPlay) killSweptClient(ctx context.Context, lift func()) error {
	s.r.clients.kill(s.r.clients.current(sweptClient))
	for _, m := range s.r.testbed.members {
		m.proxies.onSide(s.r.c.sideOf(sweptClient), (*faultproxy.Proxy).Reset) // what was held back is lost
	}
	lift()

	s.injectAtHolder(ctx, Fault{Kind: KillClient})()
	if err := s.startRivals(ctx); err != nil {
		return err
	}
	if err := s.awaitRival(ctx, func() {}); err != nil {
		return err
	}
	return s.watchFor(ctx, s.ttl/3)
}
