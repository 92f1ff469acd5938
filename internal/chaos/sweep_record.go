package chaos

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/lockkeys"
	"github.com/redlock-go/redlock/internal/chaos/sweep"
	"github.com/redlock-go/redlock/internal/chaos/testbed"
	"github.com/redlock-go/redlock/internal/chaos/wire"
	"github.com/redlock-go/redlock/internal/chaos/worklog"
)

// This file records the requests of a copy that runs alone. sweep_rows.go takes the places of the sweep from them.

// sweptClient is the client that runs alone at first, and that the sweep stops.
const sweptClient = 0

// soloRun is what a copy did that ran alone and undisturbed.
type soloRun struct {
	lock     string
	keys     lockkeys.Keys // the keys on the servers during its hold
	acquired acquiredTTLs
	plan     sweep.Plan
	startUp  time.Duration // how long it took until that hold
	length   float64       // of that hold, in TTLs

	isDisturbed bool // no recording could be trusted, so the plan may lack places
}

// maxRecordings is how often the solo run is recorded, if no recording can be trusted.
const maxRecordings = 3

// bestOf returns the recording that has most. On a busy machine a request may time out and end the hold, and the recording
// then looks like that of a lock without renewal. So one that lacks something is trusted only if another agrees.
func bestOf(recordings []soloRun) soloRun {
	best := slices.MaxFunc(recordings, func(a, b soloRun) int {
		return cmp.Or(cmp.Compare(a.operations(), b.operations()), cmp.Compare(a.length, b.length))
	})

	agreeing := 0
	for _, r := range recordings {
		if r.operations() == best.operations() {
			agreeing++
		}
	}

	const allOperations, wholeHold = 3, 0.9
	isWhole := best.operations() == allOperations && best.length >= wholeHold
	isConfirmed := best.operations() > 0 && agreeing > 1
	best.isDisturbed = !isWhole && !isConfirmed
	return best
}

// operations returns how many operations have a place. None counts in a hold that ended before half of the TTL, since a
// program works for longer even if it does not renew.
func (r soloRun) operations() int {
	if r.length < 0.5 {
		return 0
	}
	return len(r.plan.Operations())
}

// recordSolo records an acquire, the renewals of one hold, and a release.
func (s *scenarioPlay) recordSolo(ctx context.Context) (soloRun, error) {
	recorder := s.recordClient(sweptClient)
	if _, err := s.r.clients.start(sweptClient); err != nil {
		return soloRun{}, err
	}
	if err := s.awaitHolder(ctx); err != nil {
		return soloRun{}, err
	}
	keys := s.r.keys.Scan(ctx, s.target.Lock)

	// A program may release long after its last line, rest after that, or never end its hold.
	s.allowExit(sweptClient)
	if err := s.await(ctx, func() bool { return s.hasNext() || s.now() > s.target.Last+s.ttl*3/2 || s.isEndless() }); err != nil {
		return soloRun{}, err
	}

	next, _ := s.next()
	recording := s.recordingOf(ctx, recorder, keys)
	recording.Next = next.First
	if s.isEndless() {
		recording.Last = s.now() // no request is a release
	}
	return soloRun{
		lock: s.target.Lock, keys: keys, acquired: ttlsOf(keys, s.target), plan: sweep.Find(recording),
		startUp: s.target.First, length: float64(s.target.Last-s.target.First) / float64(s.ttl),
	}, nil
}

// recordTakeover records an acquire that follows the crash of a holder.
func (s *scenarioPlay) recordTakeover(ctx context.Context) (sweep.Plan, error) {
	resume, err := s.leaveDeadHolder(ctx)
	if err != nil {
		return sweep.Plan{}, err
	}
	recorder := s.recordClient(sweptClient)
	resume()

	// The copy starts among all other plays, so its TTL counts from its first request.
	end := s.now() + s.patience()
	if err := s.await(ctx, func() bool { return len(recorder.Requests()) > 0 || s.hasNext() || s.now() > end }); err != nil {
		return sweep.Plan{}, err
	}

	// The dead holder's first line tells how long a copy takes to get to its hold.
	end = s.now() + s.target.First + s.ttl
	if err := s.await(ctx, func() bool { return s.hasNext() || s.now() > end }); err != nil {
		return sweep.Plan{}, err
	}
	next, came := s.next()
	if !came {
		return sweep.Plan{}, nothingShown("the lock did not come free within two TTLs")
	}

	s.setTarget(next)
	return sweep.Find(s.recordingOf(ctx, recorder, s.r.keys.Scan(ctx, s.target.Lock))), nil
}

// leaveDeadHolder lets a copy acquire the lock and die, and waits until its lease is over. The copy in its place stands
// still from its start until resume is called.
func (s *scenarioPlay) leaveDeadHolder(ctx context.Context) (resume func(), err error) {
	if _, err := s.r.clients.start(sweptClient); err != nil {
		return nil, err
	}
	if err := s.awaitHolder(ctx); err != nil {
		return nil, err
	}

	s.inject(ctx, fault.Fault{Kind: fault.KillClient, Client: sweptClient})()
	resume = s.pauseUnrecorded(sweptClient)
	return resume, s.outlastLease(ctx)
}

// outlastLease waits until a lease that was renewed just now is over, also for a lock that rounds up to whole seconds.
func (s *scenarioPlay) outlastLease(ctx context.Context) error {
	return s.watchFor(ctx, s.ttl+2*time.Second)
}

func (s *scenarioPlay) recordClient(client int) *sweep.Recorder {
	recorder := &sweep.Recorder{Stamp: func() (time.Duration, int64) {
		s.r.workLog.catchUp() // a line gets its time when it is read
		return s.r.clock.Now(), s.r.workLog.size()
	}}
	s.addGates(client, recorder.Gate)
	return recorder
}

// recordingOf returns the requests around the target hold. stored are the keys during that hold.
func (s *scenarioPlay) recordingOf(ctx context.Context, recorder *sweep.Recorder, stored lockkeys.Keys) sweep.Recording {
	finder := keyFinder{r: s.r, hold: s.target, stored: stored, positions: make(map[commandShape]int)}
	names := stored.OfLock(s.target.Lock, s.latestExpiry()).Names()

	return sweep.Recording{
		Lock: s.target.Lock, Keys: names, Requests: recorder.Requests(), First: s.target.First, Last: s.target.Last,
		FirstKey: func(c wire.Command) int { return finder.find(ctx, c) },
	}
}

// keyFinder finds the first key of a request, without knowing its command.
type keyFinder struct {
	r         *run
	hold      worklog.Hold
	stored    lockkeys.Keys
	positions map[commandShape]int // the server's answers to COMMAND GETKEYS
}

type commandShape struct {
	name  string
	words int
}

// find returns the index of the first key, or 0. Requests for redlock's seals and quarantines alone have none.
func (f keyFinder) find(ctx context.Context, c wire.Command) int {
	// A script may take its key as an argument, or make it of the lock's name. Then the server knows of none.
	named := 1 + slices.IndexFunc(c[1:], func(word string) bool {
		return strings.Contains(word, f.hold.Lock) || f.stored.IndexIn([]byte(word)) >= 0
	})

	declared := f.askServer(ctx, c)
	isHousekeeping := named == 0 && testbed.IsInternalKey(c[declared])
	if declared == 0 || isHousekeeping {
		return named
	}
	return declared
}

// askServer returns the index of the first key that a server sees in a request, or 0.
func (f keyFinder) askServer(ctx context.Context, c wire.Command) int {
	shape := commandShape{c[0], len(c)}
	if position, isKnown := f.positions[shape]; isKnown {
		return position
	}

	words := make([]any, len(c))
	for i, word := range c {
		words[i] = word
	}
	position := 0
	_ = f.r.testbed.WithDatabase(ctx, 0, 0, func(client *redis.Client) error { // a request without keys gets an error
		keys, err := client.CommandGetKeys(ctx, words...).Result()
		if len(keys) > 0 {
			position = 1 + slices.Index(c[1:], keys[0])
		}
		return err
	})

	f.positions[shape] = position
	return position
}
