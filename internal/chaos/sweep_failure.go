package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/lockkeys"
	"github.com/redlock-go/redlock/internal/chaos/runclock"
	"github.com/redlock-go/redlock/internal/chaos/sweep"
)

// This file plays a place of the sweep at which the request fails. The swept client works on beside its rivals, so its
// lines show what it makes of the failure.

// failure is how and where the request of a place fails.
type failure struct {
	way           sweep.Way
	isOnAll       bool // else on one of the servers that get the request
	isWithinLease bool // a rival gets its chance to acquire first
}

// ways has each way's fault for the story, and its words for the row.
var ways = map[sweep.Way]struct {
	kind fault.Kind
	says string
}{
	sweep.LosesRequest: {fault.LoseRequest, "the request was lost"},
	sweep.LosesReply:   {fault.LoseReply, "the reply was lost"},
	sweep.GetsError:    {fault.ErrorReply, "the reply was an error"},
}

// failuresAt returns all failures that a place can have, from the mildest on.
func failuresAt(place sweep.Place) (failures []failure) {
	// Where one server gets the request, that one is all of them.
	if place.IsOnSeveralServers() {
		for way := range sweep.Way(len(ways)) {
			failures = append(failures, failure{way: way})
		}
	}

	isAcquire := place.Operation == sweep.Acquire
	for way := range sweep.Way(len(ways)) {
		failures = append(failures, failure{way: way, isOnAll: true, isWithinLease: isAcquire})
	}

	// Only a lock that is free can be granted without its client's knowing.
	if isAcquire {
		failures = append(failures, failure{way: sweep.LosesReply, isOnAll: true})
	}
	return failures
}

// errNoRival is a failure beside which nobody has asked for the lock.
var errNoRival = missedByChance("no other client asked for the lock within half a TTL of the failure; " +
	"give a --ttl and --max-ttl of four times what the program takes to start")

// failRequest lets the request of a place fail for one and a half TTLs.
func (s *scenarioPlay) failRequest(ctx context.Context, i interruption, _ fault.Fault) error {
	s.noteClue(fmt.Sprintf("%s, %s on one server", i.place, ways[i.failure.way].says))
	if i.failure.isOnAll {
		s.noteClue(fmt.Sprintf("%s, %s", i.place, ways[i.failure.way].says))
	}
	if err := s.loadScripts(ctx, i.solo.plan.Scripts); err != nil {
		return missedByChance("the program's scripts could not be loaded: %v", err)
	}

	failing := s.prepareFailure(ctx, i)
	bringAbout := s.failBesideWaiter
	if i.failure.isWithinLease {
		bringAbout = s.failWithinLease
	}
	if err := bringAbout(ctx, i, failing); err != nil {
		return err
	}

	// A client retries for less than a lease. Half a TTL more shows what it does once its key has expired.
	struck := s.now()
	s.hit = s.r.clients.current(sweptClient)
	waiters := s.listenToRivals(ctx, i.solo)
	defer waiters.Close()
	if err := s.awaitAsking(ctx, waiters, i.solo.keys, func() bool { return s.now() > struck+s.ttl*3/2 }); err != nil {
		return err
	}
	failing.end()

	if !s.hasCompetedBy(struck+s.ttl/2, waiters) {
		return errNoRival
	}
	return nil
}

// loadScripts gives all servers the scripts of the solo run; see [sweep.Failure].
func (s *scenarioPlay) loadScripts(ctx context.Context, scripts []string) (err error) {
	for member := range s.r.testbed.Members {
		err = errors.Join(err, s.r.testbed.WithDatabase(ctx, member, 0, func(c *redis.Client) error {
			pipe := c.Pipeline()
			for _, script := range scripts {
				pipe.ScriptLoad(ctx, script)
			}

			// A script that the server refuses has failed in the solo run too.
			if _, err := pipe.Exec(ctx); !errors.As(err, new(redis.Error)) {
				return err
			}
			return nil
		}))
	}
	return err
}

// failingRequest is a failure that waits for the swept client.
type failingRequest struct {
	gates     gates
	hasStruck func() bool
	end       func() // may be called again
}

// prepareFailure returns the failure of a play. Its fault is recorded from the first request that fails.
func (s *scenarioPlay) prepareFailure(ctx context.Context, i interruption) failingRequest {
	f := fault.Fault{Kind: ways[i.failure.way].kind, Client: sweptClient, Nodes: []int{i.place.Server}, OneSide: true}
	if i.failure.isOnAll {
		f.Nodes = s.r.c.all()
	}

	// The callback runs in a proxy, so it leaves the fields of s to the script's goroutine.
	var struck time.Duration
	var endRecord func()
	failure := sweep.NewFailure(i.place, i.failure.way, func() {
		struck = s.now()
		s.r.clients.allowExit(sweptClient)
		endRecord = s.r.beginFault(ctx, &f)
	})

	return failingRequest{
		hasStruck: failure.HasStruck,
		gates: func(server int) faultproxy.Gate {
			if !slices.Contains(f.Nodes, server) {
				return faultproxy.Gate{}
			}
			return failure.Gate(server)
		},
		end: s.deferEnd(func() {
			failure.End()
			if failure.HasStruck() {
				s.firstFaultAt = cmp.Or(s.firstFaultAt, struck)
				endRecord()
			}
		}),
	}
}

// failBesideWaiter lets the swept client run into its failure, and starts the rival as soon as that cannot take the lock first.
func (s *scenarioPlay) failBesideWaiter(ctx context.Context, i interruption, failing failingRequest) error {
	if err := s.startSweptClient(ctx, i.place, failing.gates); err != nil {
		return err
	}
	if err := s.awaitSweptClient(ctx, i.solo.lock, failing.hasStruck); err != nil {
		return err
	}

	s.targetSweptClient()
	if err := s.startRivals(ctx); err != nil {
		return err
	}
	return s.awaitPlace(ctx, i.place, failing.hasStruck)
}

// failWithinLease holds back the request until a rival has had its chance to acquire, and then lets it fail. An acquire that
// takes an error for a grant, or cleans up too much, does harm only while another copy holds the lock.
func (s *scenarioPlay) failWithinLease(ctx context.Context, i interruption, failing failingRequest) error {
	lift, err := s.runTo(ctx, i.place, i.solo.lock, failing.gates)
	if err != nil {
		return err
	}
	wake := s.pauseSweptClient(ctx, fault.HoldRequest, lift)

	waiters := s.listenToRivals(ctx, i.solo)
	defer waiters.Close()
	if err := s.startRivals(ctx); err != nil {
		return err
	}

	// The rivals are refused if an earlier request of the acquire has taken the lock.
	end := s.now() + s.patience()
	isRefused := func() bool { return waiters.HeardAt() != 0 && s.now() > waiters.HeardAt()+s.ttl/10 }
	if err := s.await(ctx, func() bool { return s.hasRival() || isRefused() || s.now() > end }); err != nil {
		return err
	}

	// A second holder right after the first would be taken for a race between two acquires.
	if err := runclock.Sleep(ctx, raceWindow); err != nil {
		return err
	}
	wake()
	return s.awaitPlace(ctx, i.place, failing.hasStruck)
}

// listenToRivals hears the requests for the lock of all clients but the swept one.
func (s *scenarioPlay) listenToRivals(ctx context.Context, solo *soloRun) *lockkeys.Listener {
	var sides []int
	for client := sweptClient + 1; client < s.r.c.Clients; client++ {
		sides = append(sides, s.r.c.sideOf(client))
	}

	// The built-in client has another prefix in each play, so the lock's name stands for its keys too.
	return s.r.keys.ListenAt(ctx, append(slices.Clone(solo.keys), lockkeys.Key{Name: solo.lock}), sides)
}

// hasCompetedBy reports whether a rival has asked for the lock by a time, or has held it.
func (s *scenarioPlay) hasCompetedBy(due time.Duration, waiters *lockkeys.Listener) bool {
	hasAsked := waiters.HeardAt() != 0 && waiters.HeardAt() <= due
	rival, hasHeld := s.rival()
	hasHeldInTime := hasHeld && rival.First <= due
	return hasAsked || hasHeldInTime
}
