package interop

import (
	"errors"
	"fmt"
	"testing"
	"time"

	theirs "github.com/go-redsync/redsync/v4"
	theirpool "github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	ours "github.com/redlock-go/redlock/redsync"
	ourpool "github.com/redlock-go/redlock/redsync/redis/goredis/v9"
)

// This file plays the same programs on redsync and on package redsync, through faults.

// eitherMutex is what the programs use of a Mutex.
type eitherMutex interface {
	Lock() error
	Unlock() (bool, error)
	Extend() (bool, error)
	Value() string
	Until() time.Time
}

// stage is three servers behind proxies, one of the libraries, and what a program has seen so far.
type stage struct {
	t       *testing.T
	proxies []*faultproxy.Proxy
	direct  *redis.Client // to the first server, past its proxy
	mutex   func(expiry time.Duration, value string) eitherMutex
	onDelay func()
	seen    []string
}

const stageTries = 3

func newStage(t *testing.T, original bool) *stage {
	addrs := initialised(t, 3)
	s := &stage{t: t, direct: redis.NewClient(&redis.Options{Addr: addrs[0]}), onDelay: func() {}}
	t.Cleanup(func() { _ = s.direct.Close() })

	var c []*redis.Client
	for _, addr := range addrs {
		proxy, err := faultproxy.New(addr)
		require.NoError(t, err)
		t.Cleanup(proxy.Close)
		client := redis.NewClient(&redis.Options{Addr: proxy.Addr(), ReadTimeout: 2 * time.Second, MaxRetries: -1, DialerRetries: 1, PoolSize: 100})
		t.Cleanup(func() { _ = client.Close() })
		s.proxies, c = append(s.proxies, proxy), append(c, client)
	}

	if original {
		rs := theirs.New(theirpool.NewPool(c[0]), theirpool.NewPool(c[1]), theirpool.NewPool(c[2]))
		s.mutex = func(expiry time.Duration, value string) eitherMutex {
			return rs.NewMutex("job", theirs.WithExpiry(expiry), theirs.WithValue(value), theirs.WithTries(stageTries), theirs.WithRetryDelayFunc(s.delay))
		}
		return s
	}

	rs := ours.New(ourpool.NewPool(c[0]), ourpool.NewPool(c[1]), ourpool.NewPool(c[2]))
	t.Cleanup(func() { _ = rs.Close() })
	s.mutex = func(expiry time.Duration, value string) eitherMutex {
		return rs.NewMutex("job", ours.WithExpiry(expiry), ours.WithValue(value), ours.WithTries(stageTries), ours.WithRetryDelayFunc(s.delay))
	}
	return s
}

func (s *stage) delay(try int) time.Duration {
	s.seen = append(s.seen, fmt.Sprint("delay ", try))
	s.onDelay()
	return time.Second
}

func matches[E error](err error) bool { return errors.As(err, new(E)) }

// record notes the outcome of a call.
func (s *stage) record(ok bool, err error) {
	outcome := "refused"
	switch {
	case ok:
		outcome = "ok"
	case matches[*theirs.ErrTaken](err), matches[*ours.ErrTaken](err):
		outcome = "taken"
	case matches[*theirs.RedisError](err), matches[*ours.RedisError](err):
		outcome = "silent"
	}
	s.seen = append(s.seen, outcome)
}

// lock returns a new mutex that has tried to lock.
func (s *stage) lock(expiry time.Duration) eitherMutex {
	m := s.mutex(expiry, "")
	err := m.Lock()
	s.record(err == nil, err)
	return m
}

// cut makes the first n servers unreachable.
func (s *stage) cut(n int) {
	for _, p := range s.proxies[:n] {
		p.Set(faultproxy.Fault{RefuseNew: true})
		p.Reset()
	}
}

func (s *stage) heal() {
	for _, p := range s.proxies {
		p.Heal()
	}
}

// outlive waits until a key with the given TTL has expired on a server.
func (s *stage) outlive(ttl time.Duration) {
	ctx := s.t.Context()
	require.NoError(s.t, s.direct.Set(ctx, "timer", "", ttl).Err())
	require.Eventually(s.t, func() bool { return errors.Is(s.direct.Get(ctx, "timer").Err(), redis.Nil) }, ttl+time.Minute, 50*time.Millisecond)
}

var programs = map[string]struct {
	play func(s *stage)
	want string
}{
	"a holder": {func(s *stage) {
		s.lock(time.Minute)
		s.lock(time.Minute)
	}, "[ok delay 1 delay 2 taken]"},
	"a holder that unlocks": {func(s *stage) {
		m := s.lock(time.Minute)
		s.onDelay = func() { s.record(m.Unlock()) }
		s.lock(time.Minute)
	}, "[ok delay 1 ok ok]"},
	"a minority is down": {func(s *stage) {
		s.cut(1)
		m := s.lock(time.Minute)
		s.record(m.Extend())
		s.record(m.Unlock())
	}, "[ok ok ok]"},
	"a quorum is down": {func(s *stage) {
		s.cut(2)
		s.lock(time.Minute)
	}, "[delay 1 delay 2 silent]"},
	"requests are lost": {func(s *stage) {
		s.record(s.mutex(time.Minute, "connects").Extend())
		for _, p := range s.proxies {
			p.Set(faultproxy.Fault{BlackholeUp: true})
		}
		s.onDelay = s.heal
		s.lock(time.Minute)
	}, "[taken delay 1 ok]"},
	"an outage beyond the max TTL": {func(s *stage) {
		m := s.lock(time.Minute)
		until := m.Until()
		s.cut(3)
		s.outlive(11 * time.Second)
		s.record(m.Extend())
		require.Equal(s.t, until, m.Until())
		s.heal()
		s.lock(time.Minute)
		s.record(m.Extend())
		s.record(m.Unlock())
	}, "[ok silent delay 1 delay 2 taken ok ok]"},
	"an unlock by value": {func(s *stage) {
		m := s.lock(time.Minute)
		s.record(s.mutex(time.Minute, m.Value()).Unlock())
		s.outlive(4 * time.Second) // beyond a refresh
		s.record(m.Extend())
		s.lock(time.Minute)
	}, "[ok ok taken ok]"},
	"an expiry beyond the max TTL": {func(s *stage) {
		m := s.lock(14 * time.Second)
		s.outlive(15 * time.Second)
		s.record(m.Extend())
		s.lock(time.Minute)
		s.record(m.Unlock())
	}, "[ok taken ok taken]"},
}

// Each program sees the same expected results and retry delays with the original redsync and with this module's.
func TestBothLibrariesThroughFaults(t *testing.T) {
	testmain.Long(t)
	for name, program := range programs {
		for library, original := range map[string]bool{"theirs": true, "ours": false} {
			t.Run(name+"/"+library, func(t *testing.T) {
				t.Parallel()
				s := newStage(t, original)
				program.play(s)
				require.Equal(t, program.want, fmt.Sprint(s.seen))
			})
		}
	}
}
