package inspect

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/scripts"
)

var breakScript = scripts.Load("break")

// BreakCall returns the call that removes the holder or reader token from the lock at key, and keeps it from coming back
// for maxTTL. The Code is Deleted, Gone if it was absent, or Other if the lock has another holder.
//
// It serves Locker.Break, and a holder that deletes the key of an ended long lease from a node that missed the release.
func BreakCall(key, routingKey, token string, maxTTL time.Duration) backend.Call {
	// The key at MarkKey keeps the holder's next renewal from setting the key again. Ends does the same for cache mode,
	// which would take the deleted key for an evicted one, and put it back.
	return backend.Evaluation{
		Script:  breakScript,
		Keys:    []string{key, backend.MarkKey(key, token), backend.LabelKey(key)},
		Args:    []string{token, backend.Millis(maxTTL)},
		Ends:    token, //mutant:BreakRestored ""
		Outcome: func(v backend.Value) backend.Code { return v.Pick(backend.Gone, backend.Deleted, backend.Other) },
	}.Call(routingKey)
}
