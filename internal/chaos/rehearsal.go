package chaos

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/chaos/sweep"
	"github.com/redlock-go/redlock/internal/chaos/wire"
	"github.com/redlock-go/redlock/internal/chaos/worklog"
)

// This file records a copy that runs alone, to find the places of the sweep.

// victim is the client that runs alone at first, and that the sweep stops.
const victim = 0

// rehearsal is what a copy did that ran alone.
type rehearsal struct {
	lock    string
	keys    lockKeys // during its hold
	plan    sweep.Plan
	startUp time.Duration // until its hold
}

// rehearse records an acquire, the renewals of one hold, and a release.
func (s *stage) rehearse(ctx context.Context) (rehearsal, error) {
	recorder := s.recordVictim()
	if _, err := s.r.fleet.start(victim); err != nil {
		return rehearsal{}, err
	}
	if err := s.awaitHolder(ctx); err != nil {
		return rehearsal{}, err
	}
	keys := s.r.scanKeys(ctx, s.first.Lock)

	// A program may release long after its last line, rest after that, or never end its hold.
	s.excuse(victim)
	if err := s.await(ctx, func() bool { return s.hasNext() || s.now() > s.first.Last+s.ttl*3/2 || s.isEndless() }); err != nil {
		return rehearsal{}, err
	}

	next, _ := s.next()
	recording := s.recordingOf(ctx, recorder, keys)
	recording.Next = next.First
	if s.isEndless() {
		recording.Last = s.now() // no request is a release
	}
	return rehearsal{lock: s.first.Lock, keys: keys, startUp: s.first.First, plan: sweep.Find(recording)}, nil
}

// rehearseTakeover records an acquire that follows the crash of a holder.
func (s *stage) rehearseTakeover(ctx context.Context) (sweep.Plan, error) {
	resume, err := s.leaveDeadHolder(ctx)
	if err != nil {
		return sweep.Plan{}, err
	}
	recorder := s.recordVictim()
	resume()

	// The copy starts among all other plays, so its TTL counts from its first request.
	end := s.now() + s.patience()
	if err := s.await(ctx, func() bool { return len(recorder.Requests()) > 0 || s.hasNext() || s.now() > end }); err != nil {
		return sweep.Plan{}, err
	}
	end = s.now() + s.first.First + s.ttl
	if err := s.await(ctx, func() bool { return s.hasNext() || s.now() > end }); err != nil {
		return sweep.Plan{}, err
	}
	next, came := s.next()
	if !came {
		return sweep.Plan{}, unshown("the lock did not come free within two TTLs")
	}

	s.aim(next)
	return sweep.Find(s.recordingOf(ctx, recorder, s.r.scanKeys(ctx, s.first.Lock))), nil
}

// leaveDeadHolder lets a copy acquire the lock and die, and waits until its lease is over. The copy in its place stands
// still from its start until resume is called.
func (s *stage) leaveDeadHolder(ctx context.Context) (resume func(), err error) {
	if _, err := s.r.fleet.start(victim); err != nil {
		return nil, err
	}
	if err := s.awaitHolder(ctx); err != nil {
		return nil, err
	}

	s.inject(ctx, Fault{Kind: KillClient, Client: victim})()
	resume = s.stop(victim)
	return resume, s.outlastLease(ctx)
}

// outlastLease waits until a lease that was renewed just now is over, also for a lock that rounds up to whole seconds.
func (s *stage) outlastLease(ctx context.Context) error {
	return s.watchFor(ctx, s.ttl+2*time.Second)
}

func (s *stage) recordVictim() *sweep.Recorder {
	recorder := &sweep.Recorder{Stamp: func() (time.Duration, int64) {
		s.r.witness.catchUp() // a line gets its time when it is read
		return s.r.clock.now(), s.r.witness.size()
	}}
	s.addGates(victim, recorder.Gate)
	return recorder
}

// recordingOf returns the requests around the hold at which the stage is aimed. stored are the keys during that hold.
func (s *stage) recordingOf(ctx context.Context, recorder *sweep.Recorder, stored lockKeys) sweep.Recording {
	finder := keyFinder{r: s.r, hold: s.first, stored: stored, positions: make(map[commandShape]int)}

	var names []string
	for _, k := range stored.ofLock(s.first.Lock, s.latestExpiry()) {
		names = append(names, k.name)
	}

	return sweep.Recording{
		Lock: s.first.Lock, Keys: names, Requests: recorder.Requests(), First: s.first.First, Last: s.first.Last,
		FirstKey: func(c wire.Command) int { return finder.find(ctx, c) },
	}
}

// keyFinder finds the first key of a request, without knowing its command.
type keyFinder struct {
	r         *run
	hold      worklog.Hold
	stored    lockKeys
	positions map[commandShape]int // what the server has said
}

type commandShape struct {
	name  string
	words int
}

// find returns the index of the first key, or 0. Requests for redlock's seals and quarantines alone have none.
func (f keyFinder) find(ctx context.Context, c wire.Command) int {
	// A script may take its key as an argument, or make it of the lock's name. Then the server knows of none.
	named := 1 + slices.IndexFunc(c[1:], func(word string) bool {
		return strings.Contains(word, f.hold.Lock) || f.stored.indexIn([]byte(word)) >= 0
	})

	declared := f.askServer(ctx, c)
	isHousekeeping := named == 0 && isOwnKey(c[declared])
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
	_ = f.r.withDatabase(ctx, 0, 0, func(client *redis.Client) error { // a request without keys gets an error
		keys, err := client.CommandGetKeys(ctx, words...).Result()
		if len(keys) > 0 {
			position = 1 + slices.Index(c[1:], keys[0])
		}
		return err
	})

	f.positions[shape] = position
	return position
}
