package node

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/core/vote"
	"github.com/redlock-go/redlock/internal/memnode"
)

// voterRig is a Voter over a node in memory. It is the Voter's dialer, and counts what happens to the connections.
type voterRig struct {
	backend.Dialer
	v           *Voter
	mem         *memnode.Node
	answers     chan Answer
	dials, open atomic.Int32
}

type countedConn struct {
	backend.Conn
	s    *voterRig
	once sync.Once
}

func (s *voterRig) Dial(ctx context.Context, timeout time.Duration) (backend.Conn, error) {
	s.dials.Add(1)
	conn, err := s.Dialer.Dial(ctx, timeout)
	if err != nil {
		return nil, err
	}
	s.open.Add(1)
	return &countedConn{Conn: conn, s: s}, nil
}

func (c *countedConn) Close() {
	c.once.Do(func() { c.s.open.Add(-1) })
	c.Conn.Close()
}

// newVoterRig returns a voterRig whose Voter is not connected yet. With names the deployment has those nodes.
func newVoterRig(t *testing.T, trip time.Duration, names ...string) *voterRig {
	mem := memnode.New("a", nil)
	mem.Delay(trip)
	s := &voterRig{Dialer: mem.Dialer(), mem: mem, answers: make(chan Answer, 100)}
	c := sealedConfig(mem, trust.Address)
	if names != nil {
		c.Deployment = NewDeployment(seal.NewSettings(names, seal.Strict, "lock:", time.Minute))
	}
	s.v = NewVoter(c, s, clock.System(), Watcher{OnEvent: func(*Voter, Event) {}, OnObserved: func() {}})
	t.Cleanup(s.v.Close)
	return s
}

// answered is a Sink.
type answered func(*Answer)

func (f answered) Answered(_ *Call, a *Answer) { f(a) }

// submit hands a call to the Voter, and waits until the Voter has done what takes no time.
func (s *voterRig) submit(c *Call) {
	if c.Sink == nil {
		c.Sink = answered(func(a *Answer) { s.answers <- *a })
	}
	s.v.Submit(c, clock.Quick(s.v.clock), false)
	synctest.Wait()
}

func (s *voterRig) connect() {
	s.submit(plainRead())
	<-s.answers
}

// A caller may ask again before the pipeline that answered it has become idle.
func TestACallFromWithinAnAnswerNeedsNoNewConnection(t *testing.T) {
	for _, trip := range []time.Duration{near, far} {
		synctest.Test(t, func(t *testing.T) {
			s := newVoterRig(t, trip)
			first := plainRead()
			second := acquire("a")
			second.Sink = answered(func(a *Answer) { s.answers <- *a })
			first.Sink = answered(func(*Answer) { s.v.Submit(second, clock.Quick(s.v.clock), true) })
			s.submit(first)
			require.Equal(t, vote.Granted, (<-s.answers).Vote())
			require.EqualValues(t, 1, s.dials.Load())
		})
	}
}

// A caller's timeout may run out between the reading of its answer and its delivery.
func TestACallerWaitsWhileItsAnswerIsDelivered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newVoterRig(t, far)
		patience := make(chan time.Duration, 1)
		c := acquire("a")
		c.Sink = answered(func(*Answer) { patience <- s.v.Patience() })
		s.submit(c)
		require.Positive(t, <-patience)
		synctest.Wait()
		require.Zero(t, s.v.Patience())
	})
}

// rigClock shows the time of a rig.
type rigClock struct {
	clock.Source
	rig *rig
}

func (c rigClock) Now() time.Time { return time.Unix(0, int64(c.rig.now)) }

func TestVoter_DoesNotYieldForASingleCall(t *testing.T) {
	for calls, gathers := range map[int]bool{1: false, 2: true} {
		r := newRig(t, trust.Address, near)
		for range calls {
			r.submit(plainRead())
		}
		v := &Voter{pipeline: r.p, clock: rigClock{Source: clock.System(), rig: r}}
		require.Equal(t, gathers, v.nextTask(false, false).yields)
	}
}

func TestCallsToAFarNodeTakeOneRoundTripEach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newVoterRig(t, far)
		s.connect()
		began := time.Now()
		for i := range 5 {
			time.Sleep(time.Millisecond)
			s.submit(acquire(fmt.Sprint(i)))
		}
		for i := range 5 {
			require.Equal(t, vote.Granted, (<-s.answers).Vote())
			require.Equal(t, far+time.Duration(i+1)*time.Millisecond, time.Since(began))
		}
	})
}

// closedAfter closes a Voter at a time after its first call, and returns the answer to that call.
func closedAfter(t *testing.T, after time.Duration) (a Answer) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := newVoterRig(t, far)
		s.submit(acquire("a"))
		time.Sleep(after)
		began := time.Now()
		s.v.Close()
		require.Zero(t, time.Since(began))
		require.Zero(t, s.open.Load())
		require.Len(t, s.answers, 1)
		a = <-s.answers
	})
	return a
}

func TestCloseAbortsTheDial(t *testing.T) {
	require.ErrorIs(t, closedAfter(t, far/2).Err, diag.ErrClosed)
}

func TestCloseAbortsTheConnectionCheck(t *testing.T) {
	require.Equal(t, vote.Failed, closedAfter(t, far+far/2).Vote())
}

// A connection check that Close has aborted says nothing of the node.
func TestCallsBehindAnAbortedConnectionCheckAreToldOfTheClose(t *testing.T) {
	require.ErrorIs(t, closedAfter(t, far+far/2).Err, diag.ErrClosed)
}

func TestCloseLetsBatchesInFlightAndWaitingCallsEnd(t *testing.T) {
	for _, trip := range []time.Duration{near, far} {
		synctest.Test(t, func(t *testing.T) {
			s := newVoterRig(t, trip)
			s.connect()
			c := acquire("a")
			s.submit(c)
			s.submit(release(c))
			s.v.Close()
			require.Len(t, s.answers, 2)
			require.Equal(t, vote.Granted, (<-s.answers).Vote())
			require.Equal(t, backend.Deleted, (<-s.answers).Code)
			require.Zero(t, s.open.Load())

			s.submit(plainRead())
			require.ErrorIs(t, (<-s.answers).Err, diag.ErrClosed)
		})
	}
}

func TestCloseWaitsOneTimeoutForANodeThatHangs(t *testing.T) {
	for _, trip := range []time.Duration{near, far} {
		synctest.Test(t, func(t *testing.T) {
			s := newVoterRig(t, trip)
			s.connect()
			s.mem.Hang()
			for range 3 {
				s.submit(plainRead())
			}
			began := time.Now()
			s.v.Close()
			require.Equal(t, rigTimeout, time.Since(began))
			require.Len(t, s.answers, 3)
			require.EqualValues(t, 1, s.dials.Load())
			require.Zero(t, s.open.Load())
		})
	}
}

// The link changes between near and far, and breaks, so that the driver, the receiver and callers take turns reading.
func TestEveryCallIsAnsweredOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newVoterRig(t, 0)

		var callers sync.WaitGroup
		for caller := range 4 {
			callers.Go(func() {
				for i := range 200 {
					if caller == 0 && i%40 == 0 {
						s.mem.Delay([...]time.Duration{near, far}[i/40%2])
					}
					if caller == 1 && i%30 == 0 {
						s.mem.Reset()
					}

					c := plainRead()
					done := make(chan struct{})
					c.Sink = answered(func(*Answer) { close(done) })
					s.v.Submit(c, clock.Quick(s.v.clock), i%2 == 0)
					<-done
					time.Sleep(time.Duration(caller) * near)
				}
			})
		}

		callers.Wait()
		s.v.Close()
		require.Zero(t, s.open.Load())
	})
}

func TestASecondConnectionIsNotUsedOnceTheMasterHasChanged(t *testing.T) {
	for changes, dials := range map[bool]int32{false: 2, true: 3} {
		synctest.Test(t, func(t *testing.T) {
			s := newVoterRig(t, far)
			s.connect()
			s.mem.DropSilently()
			c := acquire("a")
			c.Op = backend.Extend
			c.Sink = answered(func(*Answer) { // when the silent connection is closed
				if changes {
					s.v.Drop()
				}
			})
			s.submit(c)
			time.Sleep(2 * rigTimeout)
			require.True(t, s.v.Serves())
			require.Equal(t, dials, s.dials.Load())
			require.EqualValues(t, 1, s.open.Load())
		})
	}
}
