package redisconn_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// An acquire that runs again after a renewal is granted, and shortens nothing.
func TestDifferentialRepeatedAcquire(t *testing.T) {
	w := newTwins(t, 1)
	const short = 20 * time.Millisecond
	queue := backend.Queue{QueueKey: "q", EndsKey: "e", InTurn: true}
	for key, call := range map[string]backend.Call{
		"plain":   {},
		"label":   {LabelKey: "l1", Label: "me"},
		"fencing": {LabelKey: "l2", Label: "me", Fencing: backend.Fencing{FenceKey: "f", Block: 1, FenceTTL: time.Minute}},
		"in turn": {LabelKey: "l3", Label: "me", Queue: queue},
		"all":     {LabelKey: "l4", Label: "me", Also: []backend.Names{{Key: "other", LabelKey: "l5", MarkKey: "m"}}},
		"shared":  {Shared: true, Queue: queue},
	} {
		call.Op = backend.Acquire
		call.Key = key
		call.MarkKey = "m"
		call.Token = "mine"
		call.TTL = time.Minute
		call.Repeated = true

		extend := call
		late := call
		stranger := call
		extend.Op = backend.Extend
		late.TTL = short
		stranger.Token = "another"
		stranger.Shared = false
		if call.Shared {
			stranger.Queue = backend.Queue{}
		}

		for _, conn := range w.conns {
			require.Equal(t, []backend.Code{backend.OK, backend.Mine, backend.OK, backend.Held}, redistest.Codes(redistest.Do(t, conn, call, extend, late, stranger)), key)

			timer := backend.Call{Op: backend.Acquire, Key: key + ":timer", Token: "timer", TTL: 2 * short}
			redistest.Do(t, conn, timer)
			require.Eventually(t, func() bool { return redistest.Do(t, conn, timer)[0].Code == backend.OK }, 5*time.Second, short)
			if call.LabelKey != "" {
				require.Equal(t, "me", redistest.Do(t, conn, backend.Call{Op: backend.Read, Key: key, LabelKey: call.LabelKey})[0].Seen[0].Label, key)
			}
			require.Equal(t, backend.Mine, redistest.Do(t, conn, extend)[0].Code, key)
		}
	}
}
