package redisanswers_test

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/plugs/httplock"
	"github.com/redlock-go/redlock/plugs/httplock/redisanswers"
	"github.com/redlock-go/redlock/plugs/internal/outcome/outcometest"
)

// This file plays a server of the counts that is in trouble, in virtual time.

const roundTrip = 10 * time.Millisecond

// twoServers is a hook that answers in place of two servers. One has the answer "old". The other has the counts, which
// always displace that answer. As in go-redis, a pipeline waits for both, and fails with either.
type twoServers struct {
	countsTake time.Duration
	countsErr  error
	hasReceipt atomic.Bool
}

func (*twoServers) DialHook(next redis.DialHook) redis.DialHook { return next }

func (s *twoServers) ProcessHook(redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error { return s.answer(ctx, []redis.Cmder{cmd}) }
}

func (s *twoServers) ProcessPipelineHook(redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return s.answer
}

func (s *twoServers) answer(ctx context.Context, cmds []redis.Cmder) error {
	takes, err := roundTrip, error(nil)
	if strings.Contains(fmt.Sprint(cmds), "{limits}") {
		takes, err = s.countsTake, s.countsErr
	}
	select {
	case <-time.After(takes):
	case <-ctx.Done():
		err = ctx.Err()
	}

	for _, cmd := range cmds {
		cmd.SetErr(err)
		if err == nil {
			s.reply(cmd)
		}
	}
	return err
}

func (s *twoServers) reply(cmd redis.Cmder) {
	isOld := cmd.Args()[1] == "old"
	switch cmd := cmd.(type) {
	case *redis.StringCmd:
		if isOld {
			cmd.SetVal(`{"status":201}`)
		} else {
			cmd.SetErr(redis.Nil)
		}
	case *redis.StatusCmd:
		cmd.SetVal("OK")
	case *redis.Cmd:
		cmd.SetVal([]any{"old"})
	case *redis.BoolCmd:
		if isOld {
			s.hasReceipt.Store(true)
		}
	}
}

func TestLimits_NeverHoldUpOrFailARequest(t *testing.T) {
	defer func(long time.Duration) { *redisanswers.Patience = long }(*redisanswers.Patience)
	*redisanswers.Patience = defaultPatience
	outcometest.CaptureLog(t)
	const givenUp = roundTrip + 250*time.Millisecond

	for name, c := range map[string]struct {
		servers    *twoServers
		get, put   time.Duration
		hasReceipt bool
	}{
		"healthy": {&twoServers{countsTake: roundTrip}, roundTrip, 3 * roundTrip, true}, // two are for the receipt
		"slow":    {&twoServers{countsTake: time.Second}, givenUp, givenUp, true},
		"hung":    {&twoServers{countsTake: time.Hour}, givenUp, givenUp, false},
		"dead":    {&twoServers{countsErr: io.EOF}, roundTrip, roundTrip, false},
	} {
		client := redis.NewClient(&redis.Options{Addr: "127.0.0.1:1"})
		t.Cleanup(func() { _ = client.Close() })
		client.AddHook(c.servers)
		answers := redisanswers.New(client, time.Hour)

		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			began := time.Now()
			requireNew(t, answers, "new")
			require.Equal(t, roundTrip+c.get, time.Since(began), name) // Get glances first

			began = time.Now()
			require.NoError(t, answers.Put(ctx, "new", new(httplock.Answer)), name)
			require.Equal(t, c.put, time.Since(began), name)
			cancel()

			time.Sleep(time.Minute) // synctest fails if a goroutine is left after that
			require.Equal(t, c.hasReceipt, c.servers.hasReceipt.Load(), name)
		})
	}
}
