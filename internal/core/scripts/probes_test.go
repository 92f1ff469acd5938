package scripts_test

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/redisconn"
	"github.com/redlock-go/redlock/internal/core/scripts"
	"github.com/redlock-go/redlock/internal/memnode"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

const (
	recordKey = "record"
	ourRunID  = "ours"
	recordFor = time.Minute

	noTurn     = ""
	anyTurn    = "0"
	hourlyTurn = "3600000"
)

// probeServer is a server of either kind. locktest.OnBothBackends accepts no error, and cannot write other types.
type probeServer struct {
	conn    backend.Conn
	put     func(value string)
	putHash func()
	get     func() (value string, ttl time.Duration)
}

// probeReply is the reply of probes.lua.
type probeReply struct{ now, series, reached, before, getsTurn int64 }

func probeCall(pause, series string, turn int64) backend.Call {
	args := []string{ourRunID, backend.Millis(recordFor), pause, series, strconv.FormatInt(turn, 10)}
	return backend.Evaluation{Script: scripts.Load("probes"), Keys: []string{recordKey}, Args: args, Outcome: backend.List.Outcome}.Call("")
}

func (s probeServer) run(t *testing.T, c backend.Call) probeReply {
	t.Helper()
	r := redistest.Do(t, s.conn, c)[0]
	require.NoError(t, r.Err)

	const number = backend.Integer
	require.True(t, r.Result.IsListOf(number, number, number, number, number), "%v", r.Result)
	f := r.Result.List
	return probeReply{f[0].Integer, f[1].Integer, f[2].Integer, f[3].Integer, f[4].Integer}
}

func (s probeServer) read(t *testing.T, pause string) probeReply {
	t.Helper()
	return s.run(t, probeCall(pause, "", 0))
}

func (s probeServer) report(t *testing.T, series, turn int64) probeReply {
	t.Helper()
	return s.run(t, probeCall(noTurn, strconv.FormatInt(series, 10), turn))
}

func connect(t *testing.T, d backend.Dialer) backend.Conn {
	t.Helper()
	conn, err := d.Dial(t.Context(), 5*time.Second)
	require.NoError(t, err)
	t.Cleanup(conn.Close)
	return conn
}

func TestProbes_InMemory(t *testing.T) {
	n := memnode.New("a", nil)
	testProbes(t, probeServer{
		conn:    connect(t, n.Dialer()),
		put:     func(value string) { n.Put(recordKey, value, 0) },
		putHash: func() { n.PutType(recordKey, "hash", 0) },
		get: func() (string, time.Duration) {
			value, ttl, _ := n.Get(recordKey)
			return value, ttl
		},
	})
}

func TestProbes_OnRedis(t *testing.T) {
	server := redistest.Start(t, 1, redisproc.Options{})[0]
	admin := redistest.Admin(t, server)
	ctx := t.Context()
	testProbes(t, probeServer{
		conn: connect(t, redisconn.New(&redis.Options{Addr: server.Addr()})),
		put:  func(value string) { require.NoError(t, admin.Set(ctx, recordKey, value, 0).Err()) },
		putHash: func() {
			require.NoError(t, admin.Del(ctx, recordKey).Err())
			redistest.PutType(t, admin, recordKey, "hash", 0)
		},
		get: func() (string, time.Duration) {
			return admin.Get(ctx, recordKey).Val(), admin.PTTL(ctx, recordKey).Val()
		},
	})
}

func testProbes(t *testing.T, s probeServer) {
	t.Run("the first turn begins a series", func(t *testing.T) {
		r := s.read(t, hourlyTurn)

		require.Equal(t, probeReply{now: r.now, series: r.now, getsTurn: 1}, r)
		value, ttl := s.get()
		require.Equal(t, fmt.Sprintf("p1|%d|%d|0|ours", r.now, r.now), value)
		require.InDelta(t, recordFor, ttl, float64(recordFor/2))
	})

	t.Run("a turn is granted on request, after the pause", func(t *testing.T) {
		s.put("p1|5|20|10|ours")
		require.Zero(t, s.read(t, noTurn).getsTurn)

		first := s.read(t, hourlyTurn)
		require.Equal(t, probeReply{first.now, 5, 10, 20, 1}, first)
		second := s.read(t, hourlyTurn)
		require.Equal(t, probeReply{second.now, 5, 10, first.now, 0}, second)
		require.EqualValues(t, 1, s.read(t, anyTurn).getsTurn)
	})

	t.Run("the latest reported turn of the series is kept", func(t *testing.T) {
		s.put("p1|5|20|10|ours")
		turn := s.read(t, anyTurn).now

		require.EqualValues(t, 10, s.report(t, 4, turn).reached)
		require.Equal(t, turn, s.report(t, 5, turn).reached)
		require.Equal(t, turn, s.report(t, 5, 20).reached)
		require.Equal(t, turn, s.read(t, noTurn).reached)
	})

	t.Run("a read that changes nothing writes nothing", func(t *testing.T) {
		s.put("p1|5|20|10|ours")

		s.read(t, noTurn)

		_, ttl := s.get()
		require.Negative(t, ttl)
	})

	future := time.Now().Add(time.Hour).UnixMicro()
	for name, stored := range map[string]string{
		"of another process":          "p1|5|20|10|theirs",
		"with a turn in the future":   fmt.Sprintf("p1|5|%d|10|ours", future),
		"with a probe in the future":  fmt.Sprintf("p1|5|20|%d|ours", future),
		"with a number that is huge":  "p1|5|20|999999999999999999|ours",
		"with a number that is wrong": "p1|5|-20|1e3|ours",
		"of another format":           "p2|5|20|10|ours",
		"that is cut short":           "p1|5|20",
		"that is empty":               "",
		"of garbage":                  "\x00\xff%s|\n|",
	} {
		t.Run("a new series replaces a record "+name, func(t *testing.T) {
			s.put(stored)

			r := s.report(t, 5, 20)

			require.Equal(t, probeReply{now: r.now, series: r.now}, r)
			value, _ := s.get()
			require.Equal(t, fmt.Sprintf("p1|%d|0|0|ours", r.now), value)
		})
	}

	t.Run("a key of another type is an error, and stays", func(t *testing.T) {
		s.putHash()

		for range 2 {
			r := redistest.Do(t, s.conn, probeCall(anyTurn, "", 0))[0]

			require.Equal(t, backend.Error, r.Code)
			require.ErrorContains(t, r.Err, "WRONGTYPE")
		}
	})
}
