package trust

import (
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
)

const playBegins = time.Hour

// crowd is so many Lockers that the record counts for a minute after a client's own probe.
const crowd = int(time.Minute / ownProbePerLocker)

// sharingState returns the State of an endpoint whose own probe has reached a crowded server, the process runID.
func sharingState(runID string) *State {
	n := loneState(Address)
	n.config.Lag = DeposedFor
	n.server.facts.RunID = runID
	n.RecordCrowd(crowd)
	n.probe(runID, playBegins)
	return n
}

// probe records a probe that has reached the process runID at once.
func (n *State) probe(runID string, began time.Duration, replicas ...backend.Replica) {
	r := backend.Reply{Facts: &backend.Facts{RunID: runID, GoodReplicas: -1}, Replicas: replicas}
	n.Confirm(Reached(&r, at(began).Instant), Arrival{Now: at(began).Instant})
}

// recordServer is an in-memory node that runs probes.lua, and the true time.
type recordServer struct {
	*memnode.Node
	t   *testing.T
	now time.Duration
}

func newRecordServer(t *testing.T) *recordServer {
	s := &recordServer{t: t, now: playBegins}
	s.Node = memnode.New("a", func() time.Time { return time.Unix(1e9, 0).Add(s.now) })
	return s
}

func (s *recordServer) run(c backend.Call) *backend.Reply {
	replies := make([]backend.Reply, 1)
	require.NoError(s.t, s.Exec(s.NewSession(), []backend.Call{c}, replies))
	require.Equal(s.t, backend.OK, replies[0].Code)
	return &replies[0]
}

// read has n read the record without any delay, and reports whether the record confirms the server.
func (s *recordServer) read(n *State) bool {
	n.readRecord(s.run(n.BeginRecord()), at(s.now).Instant, at(s.now).Instant)
	return n.confirmed.isFromRecord && !n.hasExpired(at(s.now).Instant)
}

// recordClient is a client whose messages and probes take as long as a test likes.
type recordClient struct {
	*State
	call       *backend.Call  // on its way to the server
	reply      *backend.Reply // on its way back
	sent       time.Duration
	probeBegan time.Duration // 0 if no probe is under way
}

// stepRead sends the client's next read, or moves the one that is under way. It reports whether that confirms the server.
func (c *recordClient) stepRead(s *recordServer) (confirms bool) {
	switch {
	case c.reply != nil:
		before := c.confirmed.AsOf
		c.readRecord(c.reply, at(c.sent).Instant, at(s.now).Instant)
		confirms = c.confirmed.AsOf != before
		c.reply = nil
	case c.call != nil:
		c.reply = s.run(*c.call)
		c.call = nil
	default:
		call := c.BeginRecord()
		c.call = &call
		c.sent = s.now
	}
	return confirms
}

// stepProbe begins a probe, or ends the one that is under way. It returns when that one began if it succeeds, or else 0.
func (c *recordClient) stepProbe(s *recordServer, succeeds bool) (began time.Duration) {
	if c.probeBegan == 0 {
		c.probeBegan = s.now
		return 0
	}

	began = c.probeBegan
	c.probeBegan = 0
	if !succeeds {
		c.learnProbe("", at(began).Instant)
		return 0
	}
	c.probe(s.RunID(), began)
	return began
}

// playRecord lets three clients read and probe in a random order, while stepClock disturbs the server's clock. It returns
// how many reads have confirmed the server.
func playRecord(t *testing.T, seed uint64, stepClock func(size time.Duration) time.Duration) (confirmations int) {
	rnd := rand.New(rand.NewPCG(seed, 0))
	upTo := func(d time.Duration) time.Duration { return time.Duration(1 + rnd.Int64N(int64(d))) }
	s := newRecordServer(t)
	s.DriftClock(0.99 + 0.02*rnd.Float64())
	clients := []*recordClient{{State: sharingState(s.RunID())}, {State: sharingState(s.RunID())}, {State: sharingState(s.RunID())}}

	lastProbe := playBegins // the start of the latest probe that has succeeded
	for range 400 {
		s.now += upTo(100 * time.Millisecond)
		c := clients[rnd.IntN(len(clients))]
		switch event := rnd.IntN(100); {
		case event < 1:
			s.now += upTo(10 * time.Second)
		case event < 3:
			s.StepClock(stepClock(upTo(time.Second << rnd.IntN(5))))
		case event < 25:
			lastProbe = max(lastProbe, c.stepProbe(s, rnd.IntN(5) > 0))
		case c.stepRead(s):
			confirmations++
			require.LessOrEqual(t, c.confirmed.AsOf.Mono, lastProbe, "seed %d", seed)
		}
	}
	return confirmations
}

func TestSharedProbe_IsNeverDatedAfterItsStart(t *testing.T) {
	const seeds = 100
	for name, stepClock := range map[string]func(time.Duration) time.Duration{
		"on a steady clock":           func(time.Duration) time.Duration { return 0 },
		"on a clock that is set back": func(size time.Duration) time.Duration { return -size },
	} {
		t.Run(name, func(t *testing.T) {
			confirmations := 0
			for seed := range uint64(seeds) {
				confirmations += playRecord(t, seed, stepClock)
			}

			require.Greater(t, confirmations, seeds/2, "too few to show anything")
		})
	}
}

func TestSharedProbe_Date(t *testing.T) {
	const second = int64(time.Second / time.Microsecond)
	a := anchor{series: 7, time: 100 * second, sent: at(10 * time.Second).Instant}
	sent := at(15 * time.Second).Instant

	for name, c := range map[string]struct {
		r    record
		want time.Duration // 0 for no date
	}{
		"a steady clock":            {record{series: 7, reached: 101 * second, now: 105 * second}, 10980 * time.Millisecond},
		"set back after the turn":   {record{series: 7, reached: 101 * second, now: 101 * second}, 10980 * time.Millisecond},
		"a jump before the turn":    {record{series: 7, reached: 161 * second, now: 165 * second}, 11 * time.Second},
		"a turn as old as the read": {record{series: 7, reached: 100 * second, now: 105 * second}, 0},
		"another series":            {record{series: 8, reached: 101 * second, now: 105 * second}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			date, isDated := a.dateOf(c.r, sent)

			require.Equal(t, c.want != 0, isDated)
			require.Equal(t, at(c.want).Instant, date)
		})
	}
}

// No scenario of whole Lockers shows this guard, since a client whose probe has failed does not use the record either.
func TestSharedProbe_EndsItsTurnUnlessItReachesTheServer(t *testing.T) {
	for name, probe := range map[string]func(*State, time.Duration){
		"it fails":           func(n *State, now time.Duration) { n.EndLookup(at(now).Instant, errors.New("no route to host")) },
		"it reaches another": func(n *State, now time.Duration) { n.probe("heir", now) },
	} {
		t.Run(name, func(t *testing.T) {
			s := newRecordServer(t)
			n := sharingState(s.RunID())
			s.read(n)
			require.NotZero(t, n.shared.turn)

			probe(n, s.now)

			require.Zero(t, n.shared.turn)
		})
	}
}

func TestSharedProbe_ConfirmsOnlyUntilItIsOld(t *testing.T) {
	s := newRecordServer(t)
	reader, prober := sharingState(s.RunID()), sharingState(s.RunID())
	require.False(t, s.read(reader))

	s.now += turnEvery
	s.read(prober)
	prober.probe(s.RunID(), s.now)
	s.read(prober)

	s.now += ConfirmationTTL - turnEvery
	late := *reader
	require.True(t, s.read(reader))
	s.now += turnEvery + time.Millisecond
	require.False(t, s.read(&late))
}

func TestSharedProbe_CountsOnlyForAWhileAfterTheClientsOwn(t *testing.T) {
	s := newRecordServer(t)
	reader, prober := sharingState(s.RunID()), sharingState(s.RunID())
	shareProbe := func() (confirms bool) {
		s.read(reader)
		s.now += time.Second
		s.read(prober) // takes a turn
		prober.probe(s.RunID(), s.now)
		s.read(prober) // reports it
		return s.read(reader)
	}

	s.now += time.Minute + ConfirmationTTL - 2*time.Second
	require.True(t, shareProbe())

	s.now += time.Second
	require.False(t, shareProbe())

	reader.probe(s.RunID(), s.now)
	require.True(t, shareProbe())
}
