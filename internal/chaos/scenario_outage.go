package chaos

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/lockkeys"
	"github.com/redlock-go/redlock/internal/chaos/sweep"
	"github.com/redlock-go/redlock/internal/chaos/worklog"
)

// This file has the scripts in which servers go away, and the lock must go on.

// outage is a minority of the lock's servers that is away.
type outage struct {
	fault fault.Fault
	keys  lockkeys.Keys // of the hold at which it began
	end   func()
}

// loseMinority takes a minority of the lock's servers away, until both copies have acquired the lock without it. A copy may
// hang only in its release, so one grant would not do.
func (s *scenarioPlay) loseMinority(ctx context.Context, f fault.Fault) error {
	if _, err := s.awaitWaiter(ctx); err != nil {
		return err
	}

	keys := s.r.keys.Scan(ctx, s.target.Lock).OfLock(s.target.Lock, s.latestExpiry())
	servers := s.serversOf(keys)
	if len(servers) < 2 {
		return notApplicable("the lock's key is on one server at most, so it has no minority to lose")
	}

	// The first servers go, since a lock that asks in turn may never come to the last.
	minority := max(1, (len(servers)-1)/2)
	s.beginFaultOfServers()
	s.beginOutage(ctx, f.Kind, servers[:minority], keys)

	// Dead servers cost no timeouts, so they do not excuse a short hold.
	isDead := f.Kind == fault.Refuse
	rival, err := s.awaitHandover(ctx, s.target, isDead)
	if err != nil {
		return err
	}
	last, err := s.awaitHandover(ctx, rival, false)
	if err != nil {
		return err
	}

	// A lock may depend on its last server too, as when a loop keeps only the last error.
	if isDead {
		s.outage.end()
		s.beginOutage(ctx, f.Kind, servers[len(servers)-minority:], keys)
		last, err = s.awaitHandover(ctx, last, false)
		if err != nil {
			return err
		}
	}

	s.outage = nil
	s.hit = s.r.clients.current(indexOfClient(last.Client))
	return s.checkLongHold()
}

func (s *scenarioPlay) beginOutage(ctx context.Context, kind fault.Kind, servers []int, keys lockkeys.Keys) {
	f := fault.Fault{Kind: kind, Nodes: servers}
	s.outage = &outage{fault: f, keys: keys, end: s.inject(ctx, f)}
}

// awaitHandover returns the hold by which another copy has had its turn after a hold.
func (s *scenarioPlay) awaitHandover(ctx context.Context, after worklog.Hold, isLong bool) (worklog.Hold, error) {
	t := s.turnOfOthers(after.Client, after.First)
	t.isLong = isLong

	err := s.awaitTurn(ctx, &t)
	hold, _ := s.holdFor(t)
	return hold, excuseRest(err)
}

// excuseRest keeps a program that rests after one hold from failing the scripts that need two.
func excuseRest(err error) error {
	if errors.Is(err, errNoWaiter) {
		return notApplicable("%v", err)
	}
	return err
}

// serversOf returns the servers that have one of the keys, or have been asked for one.
func (s *scenarioPlay) serversOf(keys lockkeys.Keys) []int {
	return slices.DeleteFunc(s.r.c.all(), func(server int) bool {
		requested := s.r.requestedNames(server)
		return !slices.ContainsFunc(keys, func(k lockkeys.Key) bool { return k.Member == server || slices.Contains(requested, k.Name) })
	})
}

// beginFaultOfServers notes that a fault of the servers begins. Every copy may exit then.
func (s *scenarioPlay) beginFaultOfServers() {
	s.noteFault()
	s.began = s.now()
	for client := range s.r.c.Clients {
		s.allowExit(client)
	}
}

// slowWait returns how long a copy has waited between two requests for the lock since a time, if that is less than a lease,
// and more than the example programs allow an acquire to take. Such a lock may well grant, and the program still not work.
func (o *outage) slowWait(requests []sweep.Request, since, ttl time.Duration) (wait time.Duration, isSlow bool) {
	var last time.Duration
	for _, request := range requests {
		if request.At < since || slices.Contains(o.fault.Nodes, request.Server) || !request.Mentions(o.keys.Names()) {
			continue
		}

		if wait := request.At - last; last != 0 && wait >= ttl/5 && wait < ttl {
			return wait, true
		}
		last = request.At
	}
	return 0, false
}

// restartInTurn restarts one server after the other. Each copy has a whole hold first: one that sent a script for the first time
// after the restarts would load it for the other too.
func (s *scenarioPlay) restartInTurn(ctx context.Context, f fault.Fault) error {
	for range s.r.c.Clients {
		if err := s.watchHandover(ctx); err != nil {
			return excuseRest(err)
		}
		s.hit = s.r.clients.current(s.holder())
		s.targetRival()
	}
	s.beginFaultOfServers()

	for _, server := range f.Nodes {
		restart := s.inject(ctx, fault.Fault{Kind: f.Kind, Nodes: []int{server}})
		if err := s.watchFor(ctx, s.ttl/10); err != nil {
			return err
		}

		restart()
		if err := s.watchFor(ctx, s.ttl/20); err != nil {
			return err
		}
	}
	return nil
}
