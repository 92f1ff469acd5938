package redisconn

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// takes makes some acquires ones that take a lock over.
func (w *twins) takes(c *backend.Call, key string) {
	if w.rnd.IntN(4) > 0 {
		return
	}
	*c = takeCall(key, "token"+strconv.Itoa(w.rnd.IntN(3)), c.Token, c.Label)
}

func takeCall(key, from, token, label string) backend.Call {
	return backend.Call{
		Op: backend.Acquire, Key: key, From: from, Token: token, TTL: 10 * time.Second, MarkKey: "redlock:b:" + key, KeepFor: 20 * time.Second,
		LabelKey: "redlock:l:" + key, Label: label,
	}
}

// A lock is taken over once, and then nobody brings the old token back.
func TestDifferentialTake(t *testing.T) {
	w := newTwins(t, 1)
	do := func(want backend.Code, c backend.Call) {
		t.Helper()
		w.compare([]backend.Call{c})
		require.Equal(t, want, w.ask([]backend.Call{{Op: backend.Probe, Key: "nothing"}, c})[0][1].Code)
	}
	late := backend.Call{Op: backend.Extend, Key: "lock:x", Token: "a", MarkKey: "redlock:b:lock:x", TTL: time.Second}
	w.compare([]backend.Call{{Op: backend.Acquire, Key: "lock:x", Token: "a", TTL: time.Second, LabelKey: "redlock:l:lock:x", Label: "giver"}})
	do(backend.OK, takeCall("lock:x", "a", "b", "taker"))
	do(backend.Broken, takeCall("lock:x", "a", "c", ""))
	do(backend.Other, late)
	w.compare([]backend.Call{{Op: backend.Inspect, Key: "lock:x", LabelKey: "redlock:l:lock:x"}})
	w.compare([]backend.Call{takeCall("lock:x", "b", "c", ""), {Op: backend.Inspect, Key: "lock:x", LabelKey: "redlock:l:lock:x"}})
	w.compare([]backend.Call{{Op: backend.Release, Key: "lock:x", Token: "c"}, takeCall("lock:x", "a", "d", ""), takeCall("lock:x", "b", "d", "")})
	late.Token = "b"
	do(backend.Broken, late)
	w.compare([]backend.Call{takeCall("lock:y", "a", "b", ""), takeCall("lock:y", "a", "b", "")})
}
