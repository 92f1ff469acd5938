package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/runclock"
	"github.com/redlock-go/redlock/internal/chaos/sweep"
	"github.com/redlock-go/redlock/internal/chaos/worklog"
)

// This file plays one place of the sweep. The swept client runs alone until a trap in its proxies holds back the
// request or reply of that place. It is paused or killed there, and only then do its rivals start. sweep_failure.go has the
// plays in which the request fails.

// fate is what becomes of the copy at its place.
type fate string

const (
	wakesWithin fate = "resumed within the next lease"
	wakesAfter  fate = "resumed after the next lease"
	dies        fate = "killed"
	fails       fate = "left with a failed request"
)

// errNotSent says that the swept client never came to the place.
var errNotSent = missedByChance("another copy did not send that request")

// interruption is one play of the sweep.
type interruption struct {
	solo    *soloRun
	place   sweep.Place
	fate    fate
	failure failure // if the fate is fails
}

// meetsALease reports whether the swept client goes on from its place while a rival holds the lock.
func (i interruption) meetsALease() bool { return i.fate == wakesWithin || i.failure.isWithinLease }

// script returns the script for all attempts at the play.
func (i interruption) script() script {
	return func(s *scenarioPlay, ctx context.Context, f fault.Fault) error {
		s.acquired = i.solo.acquired
		s.isRenewing = i.solo.length > 1
		play := s.interrupt
		if i.fate == fails {
			play = s.failRequest
		}

		err := play(ctx, i, f)
		if err == nil {
			err = s.playEnding(ctx)
		}
		if errors.Is(err, errNotSent) {
			// The lock may write its token into the text of a Lua script, so the next attempt matches any such script.
			i.place = i.place.WithAnyScript()
		}

		// A key that has lost its TTL may be why the play showed nothing. sumUp then keeps the row from passing.
		if isNothingShown(err) {
			s.isBlocked = slices.ContainsFunc(s.r.keys.ReadAgain(ctx, i.solo.keys), s.acquired.hasLostItsTTL)
		}
		return err
	}
}

// interrupt stops the swept client at a place, and then kills it, or resumes it once a rival has had the lock.
func (s *scenarioPlay) interrupt(ctx context.Context, i interruption, f fault.Fault) error {
	lift, err := s.runTo(ctx, i.place, i.solo.lock)
	if err != nil {
		return err
	}

	s.noteClue(fmt.Sprintf("stopped %s, and %s", i.place, i.fate))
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
		// That is no bug, since the swept client lives and may keep the lock by right.
		return nothingShown("the lock did not come free within three TTLs of the pause")
	}

	s.targetRival()
	if i.fate == wakesWithin {
		return s.wakeWithinLease(ctx, wake)
	}
	return s.wakeAfterLease(ctx, wake)
}

// runTo starts the swept client, and returns when it has come to the place. lift delivers what is held back there.
func (s *scenarioPlay) runTo(ctx context.Context, place sweep.Place, lock string, more ...gates) (lift func(), err error) {
	if place.Moment == sweep.InWork {
		if _, err := s.r.clients.start(sweptClient); err != nil {
			return nil, err
		}
		return func() {}, s.awaitHolder(ctx)
	}

	trap := sweep.NewTrap(place, func() { _ = s.r.clients.current(sweptClient).pause() })
	lift = s.deferEnd(trap.Lift)
	if err := s.startSweptClient(ctx, place, append(more, trap.Gate)...); err != nil {
		return nil, err
	}
	if err := s.awaitSweptClient(ctx, lock, trap.HasSprung); err != nil {
		return nil, err
	}
	return lift, s.awaitTrap(ctx, trap, place)
}

// startSweptClient lets the swept client begin, with gates in its proxies.
func (s *scenarioPlay) startSweptClient(ctx context.Context, place sweep.Place, all ...gates) error {
	begin := func() error {
		_, err := s.r.clients.start(sweptClient)
		return err
	}

	// The gates are set only after the first holder has died, since that copy uses the same proxies.
	if place.AfterCrash {
		resume, err := s.leaveDeadHolder(ctx)
		if err != nil {
			return err
		}
		begin = func() error {
			resume()
			return nil
		}
	}

	for _, gate := range all {
		s.addGates(sweptClient, gate)
	}
	return begin()
}

// awaitSweptClient returns when the swept client holds the lock, or is at a place before that.
func (s *scenarioPlay) awaitSweptClient(ctx context.Context, lock string, isAtPlace func() bool) error {
	// Within its acquire the client has logged nothing, so a hold without lines stands for it.
	s.setTarget(worklog.Hold{Lock: lock, Client: s.r.clients.current(sweptClient).name})
	defer s.r.c.onStarted()

	end := s.now() + s.patience()
	return s.await(ctx, func() bool { return isAtPlace() || slices.ContainsFunc(s.holds, s.isOfHolder) || s.now() > end })
}

// awaitPlace follows awaitSweptClient, since place.Due counts from the first line of the hold.
func (s *scenarioPlay) awaitPlace(ctx context.Context, place sweep.Place, isAtPlace func() bool) error {
	end := s.now() + place.Due + s.ttl/2
	if err := s.await(ctx, func() bool { return isAtPlace() || s.now() > end }); err != nil || isAtPlace() {
		return err
	}
	return errNotSent
}

// awaitTrap returns when the trap has stopped the swept client, and makes its hold the target.
func (s *scenarioPlay) awaitTrap(ctx context.Context, trap *sweep.Trap, place sweep.Place) error {
	if err := s.awaitPlace(ctx, place, trap.HasSprung); err != nil {
		return err
	}

	// A lock that asks its servers in turn comes to the next one by a timeout. Without one it stays at the first.
	s.allowExit(sweptClient)
	for held := 0; !trap.HasStopped() && trap.Held() > held; {
		held = trap.Held()
		end := s.now() + s.ttl
		if err := s.await(ctx, func() bool { return trap.Held() > held || s.now() > end }); err != nil {
			return err
		}
	}
	s.isOnMinority = !trap.HasStopped()

	s.targetSweptClient()
	return nil
}

// targetSweptClient aims at the swept client's last hold. If it has logged none, only holds that begin from now on are a
// rival's.
func (s *scenarioPlay) targetSweptClient() {
	s.target.First = s.now()
	s.target.Proven = s.now()
	for _, h := range s.holds {
		if s.isOfHolder(h) {
			s.setTarget(h)
		}
	}
}

// pauseSweptClient pauses the client, and records that and the held-back message as faults for the story.
func (s *scenarioPlay) pauseSweptClient(ctx context.Context, kind fault.Kind, lift func()) (wake func()) {
	deliver := func() {}
	if kind.IsByGate() {
		deliver = s.inject(ctx, fault.Fault{Kind: kind, Client: sweptClient})
	}
	resume := s.injectAtHolder(ctx, fault.Fault{Kind: fault.PauseClient})

	return func() {
		lift()
		deliver()
		// A process that finds its reply when it wakes does not time out, which would hide what it makes of that reply.
		_ = runclock.Sleep(ctx, max(s.r.c.validity()/50, 50*time.Millisecond))
		resume()
	}
}

// startRivals starts all clients but the swept one. They may give up when that one disturbs their lease.
func (s *scenarioPlay) startRivals(ctx context.Context) error {
	for client := sweptClient + 1; client < s.r.c.Clients; client++ {
		// Copies that ask in step could race with each other, and end the play before the swept client wakes.
		if err := runclock.Sleep(ctx, raceWindow*3/2); err != nil {
			return err
		}
		if _, err := s.r.clients.start(client); err != nil {
			return err
		}
		s.allowExit(client)
	}
	return nil
}

// wakeAfterLease lets the rival's lease expire before the swept client goes on, which then finds the lock free.
func (s *scenarioPlay) wakeAfterLease(ctx context.Context, wake func()) error {
	s.inject(ctx, fault.Fault{Kind: fault.PauseClient, Client: s.holder()})
	if err := s.outlastLease(ctx); err != nil {
		return err
	}

	// A recent line shows that the pause has not reached the rival, whose lease is then still on.
	if s.target.Last > s.now()-time.Second {
		return errSignalMissed
	}

	wake()
	if err := s.watchFor(ctx, s.ttl/2); err != nil {
		return err
	}

	// The rival is replaced for the ending. If it woke too, the play would show the bugs of any pause.
	s.inject(ctx, fault.Fault{Kind: fault.KillClient, Client: s.holder()})()
	return nil
}

// killSweptClient kills the client where it stands, and waits for the lock to come free.
func (s *scenarioPlay) killSweptClient(ctx context.Context, lift func()) error {
	s.r.clients.kill(s.r.clients.current(sweptClient))

	// The connections are reset before the trap is lifted, so that the held-back request never reaches a server.
	for _, m := range s.r.testbed.Members {
		m.Proxies.OnSide(s.r.c.sideOf(sweptClient), (*faultproxy.Proxy).Reset)
	}
	lift()

	// The process is dead already. This records the fault, and starts its replacement.
	s.injectAtHolder(ctx, fault.Fault{Kind: fault.KillClient})()
	if err := s.startRivals(ctx); err != nil {
		return err
	}
	return s.awaitRival(ctx)
}
