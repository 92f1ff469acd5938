package inspect_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

func TestBreakRemovesOnlyItsHolder(t *testing.T) {
	locktest.OnBothBackends(t, func(t *testing.T, do func(backend.Call) *backend.Reply) {
		const key = "lock:x"
		do(backend.Call{Op: backend.Acquire, Key: key, Token: "a", TTL: time.Minute, LabelKey: backend.LabelKey(key), Label: "me"})
		require.Equal(t, backend.Other, do(inspect.BreakCall(key, "", "b", time.Minute)).Code)
		state := inspect.StateIn(do(inspect.Call(key, "")))
		require.Equal(t, []string{"a", "me"}, []string{state.Value, state.Label})

		require.Equal(t, backend.Deleted, do(inspect.BreakCall(key, "", "a", time.Minute)).Code)
		require.Equal(t, backend.Gone, do(inspect.BreakCall(key, "", "a", time.Minute)).Code)
		require.Equal(t, backend.Broken, do(backend.Call{Op: backend.Extend, Key: key, Token: "a", TTL: time.Minute, MarkKey: backend.MarkKey(key, "a")}).Code)
	})
}
