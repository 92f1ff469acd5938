package supervise

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// stage is a command, its lease and its watchdog in a bubble of virtual time.
type stage struct {
	begin time.Time

	mu      sync.Mutex
	end     time.Time // of the lease
	told    []string  // what the command heard, and when
	watched time.Duration
	left    []process       // what goes on when the command has ended
	known   syscall.Signal  // what the command has had by itself
	ctx     context.Context //nolint:containedctx // the lease's
	lose    context.CancelCauseFunc
	paused  error       // how the lease ended while the command stood still
	deaf    bool        // the command does not end when it is told to
	barked  atomic.Bool // the watchdog has told the command to end
	guard   *guard
}

var errLost = errors.New("lost")

func play(t *testing.T, ttl, grace time.Duration) *stage {
	t.Helper()
	s := &stage{begin: time.Now(), end: time.Now().Add(ttl)}
	s.ctx, s.lose = context.WithCancelCause(t.Context())
	s.guard = &guard{
		body: s, lease: s, grace: grace, now: func() time.Duration { return time.Since(s.begin) },
		ended: make(chan struct{}), signals: make(chan syscall.Signal, 8), told: make(chan syscall.Signal, 8),
		stopped: make(chan syscall.Signal, 1), changed: make(chan struct{}, 1),
	}
	return s
}

func (s *stage) note(what string) {
	s.told = append(s.told, what+" "+time.Since(s.begin).String())
}

func (s *stage) over() {
	select {
	case <-s.guard.ended:
	default:
		close(s.guard.ended)
	}
}

// As a lease.

func (s *stage) Until() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.end
}
func (s *stage) Err() error                                  { return context.Cause(s.ctx) }
func (s *stage) Context() context.Context                    { return s.ctx }
func (s *stage) Extend(context.Context, time.Duration) error { return nil }

// As a command.

func (s *stage) until(end time.Duration) (told bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.watched = end
	return s.barked.Load()
}

func (s *stage) finish() { s.signal(syscall.SIGTERM) }

func (s *stage) leaveTerminal()      {}
func (s *stage) hear(syscall.Signal) {}
func (s *stage) signal(sig syscall.Signal) {
	s.note(sig.String())
	if !s.deaf {
		s.over()
	}
}

func (s *stage) sift(all []syscall.Signal) []syscall.Signal {
	return slices.DeleteFunc(all, func(sig syscall.Signal) bool { return sig == s.known })
}

func (s *stage) pause(syscall.Signal) bool {
	if s.paused != nil {
		s.lose(s.paused)
	}
	return s.paused == nil
}

func (s *stage) rest() []process {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.left
}

func (s *stage) kill() []process {
	s.note("killed")
	s.over()
	return nil
}

func (s *stage) renew(d time.Duration) {
	s.mu.Lock()
	s.end = time.Now().Add(d)
	s.mu.Unlock()
	s.guard.changed <- struct{}{}
	synctest.Wait()
}

func TestACommandEndsBeforeItsLease(t *testing.T) {
	const ttl, grace = 10 * time.Second, 2 * time.Second
	for name, c := range map[string]struct {
		deaf bool
		do   func(s *stage)
		want []string
		why  error
	}{
		"no renewal":                 {want: []string{"terminated 8s"}},
		"no renewal, deaf":           {deaf: true, want: []string{"terminated 8s", "killed 9.98s"}},
		"renewed in the last moment": {do: func(s *stage) { time.Sleep(7999 * time.Millisecond); s.renew(ttl) }, want: []string{"terminated 15.999s"}},
		"told by the watchdog":       {deaf: true, do: func(s *stage) { time.Sleep(time.Second); s.barked.Store(true); s.renew(ttl) }, want: []string{"killed 3s"}},
		"renewed after it was told":  {deaf: true, do: func(s *stage) { time.Sleep(9 * time.Second); s.renew(ttl) }, want: []string{"terminated 8s", "killed 10s"}},
		"lost":                       {deaf: true, do: func(s *stage) { time.Sleep(time.Second); s.lose(errLost) }, want: []string{"terminated 1s", "killed 3s"}, why: errLost},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := play(t, ttl, grace)
				s.deaf = c.deaf
				if c.do != nil {
					go c.do(s)
				}
				cut, left, why := s.guard.run(t.Context())
				require.True(t, cut)
				require.Empty(t, left)
				require.Equal(t, c.want, s.told)
				require.Equal(t, c.why, why)
			})
		})
	}
}

func TestALeaseThatEndedInAPauseLeavesNoGrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := play(t, time.Minute, time.Second)
		s.deaf = true
		go func() {
			time.Sleep(time.Second)
			s.paused = errLost
			s.guard.stopped <- syscall.SIGTSTP
		}()
		cut, _, why := s.guard.run(t.Context())
		require.True(t, cut)
		require.Equal(t, errLost, why)
		require.Equal(t, []string{"killed 1s"}, s.told)
	})
}

// The watchdog knows of every renewal at once, and never of a later end than the lease's.
func TestTheWatchdogIsToldOfEveryRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := play(t, 10*time.Second, LeastGrace)
		go func() {
			for range 5 {
				time.Sleep(9960 * time.Millisecond)
				s.renew(10 * time.Second)
				s.mu.Lock()
				assert.Equal(t, time.Since(s.begin)+10*time.Second, s.watched)
				s.mu.Unlock()
			}
			s.over()
		}()
		cut, _, _ := s.guard.run(t.Context())
		require.False(t, cut)
		require.Empty(t, s.told)
	})
}

// What a command leaves in the background is waited for if it has to end, or if that is wanted.
func TestWhatIsLeftInTheBackground(t *testing.T) {
	for name, c := range map[string]struct {
		all  bool
		stop syscall.Signal
		want time.Duration
	}{
		"by default":          {want: 0},
		"told to end":         {stop: syscall.SIGTERM, want: time.Second},
		"until all has ended": {all: true, want: 5 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := play(t, time.Minute, time.Second)
				s.guard.all, s.left = c.all, []process{{pid: 7}}
				go func() {
					time.Sleep(5 * time.Second)
					s.mu.Lock()
					s.left = nil
					s.mu.Unlock()
					put(s.guard.changed, struct{}{}) // as the end of a process does
				}()
				if c.stop != 0 {
					s.guard.signals <- c.stop
				} else {
					s.over()
				}
				cut, _, _ := s.guard.run(t.Context())
				require.False(t, cut)
				require.Equal(t, c.want, time.Since(s.begin))
				time.Sleep(time.Minute)
			})
		})
	}
}

func TestASignalThatTheCommandHasHadIsNotPassedOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := play(t, time.Minute, time.Second)
		s.deaf, s.known = true, syscall.SIGTERM
		go func() {
			for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGHUP, syscall.SIGTERM} {
				s.guard.signals <- sig
				time.Sleep(time.Second)
			}
			s.over()
		}()
		_, _, _ = s.guard.run(t.Context())
		require.Equal(t, []string{"hangup 1s", "terminated 2s"}, s.told, "who asks again is in earnest")

		// It was asked to end all the same, so what it leaves has its time for that.
		s = play(t, time.Minute, time.Second)
		s.known, s.left = syscall.SIGTERM, []process{{pid: 7}}
		go func() {
			s.guard.signals <- syscall.SIGTERM
			time.Sleep(time.Second)
			s.over()
		}()
		_, _, _ = s.guard.run(t.Context())
		require.Equal(t, 2*time.Second, time.Since(s.begin))
	})
}

func TestALeaseThatEndedUnseenIsCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := play(t, 0, time.Second)
		cut, _, _ := s.guard.run(t.Context())
		require.True(t, cut)
		require.Equal(t, []string{"killed 0s"}, s.told)
	})
}

// The watchdog's clock is one that the machine's sleep does not stop, and its timers are not.
func TestTheWatchdogWakesSoonAfterASuspension(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begin := time.Now()
		clock := func() time.Duration {
			if t := time.Since(begin); t < time.Second {
				return t
			}
			return time.Since(begin) + time.Hour
		}
		gone := make(chan struct{})
		require.False(t, watch(gone, func() (end, grace time.Duration) { return 10 * time.Second, 0 }, nil, clock))
		require.LessOrEqual(t, time.Since(begin), time.Second+lookAgain)

		begin = time.Now()
		renewed := func() (end, grace time.Duration) {
			if time.Since(begin) < 8*time.Second {
				return 10 * time.Second, time.Second
			}
			return 20 * time.Second, time.Second
		}
		var told time.Duration
		require.False(t, watch(gone, renewed, func() { told = time.Since(begin) }, func() time.Duration { return time.Since(begin) }))
		require.Equal(t, 19*time.Second, told)
		require.Equal(t, 20*time.Second-KillBefore, time.Since(begin))
		close(gone)
		require.True(t, watch(gone, func() (end, grace time.Duration) { return time.Hour, 0 }, nil, func() time.Duration { return 0 }))
	})
}
