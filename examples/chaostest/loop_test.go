package main

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAttemptWorksOnlyWhileTheLockIsValid(t *testing.T) {
	const ttl = 3 * time.Second
	type request = func(context.Context, *hold) (bool, error)
	answer := func(ok bool, err error) request {
		return func(context.Context, *hold) (bool, error) { return ok, err }
	}
	yes, no, broken := answer(true, nil), answer(false, nil), answer(true, io.EOF)
	slow := func(context.Context, *hold) (bool, error) {
		time.Sleep(ttl / 2)
		return true, nil
	}
	slowButValid := func(ctx context.Context, h *hold) (bool, error) {
		time.Sleep(ttl / 2)
		h.asked = time.Now()
		return true, nil
	}
	lostSoon := func(ctx context.Context, h *hold) (bool, error) {
		held, cancel := context.WithCancel(ctx)
		time.AfterFunc(ttl/10-time.Millisecond, cancel)
		h.ctx = held
		return true, nil
	}

	for name, c := range map[string]struct {
		acquire, renew request
		worked         time.Duration
		releases       int
		rests          bool
	}{
		"refused":                  {no, yes, 0, 0, true},
		"failed acquire":           {broken, yes, 0, 0, true},
		"renewed":                  {yes, yes, 2 * ttl, 1, true},
		"no renewal":               {yes, nil, ttl * 4 / 5, 1, true},
		"refused renewal":          {yes, no, ttl / 3, 1, true},
		"failed renewal":           {yes, broken, ttl / 3, 1, true},
		"late renewals":            {yes, slow, ttl / 3, 1, true},
		"late grant, renewed":      {slow, yes, 2 * ttl, 1, true},
		"late grant, lost":         {slow, no, 0, 1, true},
		"late grant, no renewal":   {slow, nil, 0, 1, false},
		"a grant's own validity":   {slowButValid, nil, ttl * 4 / 5, 1, true},
		"a renewal's own validity": {yes, slowButValid, ttl, 1, true},
		"the library tells a loss": {lostSoon, yes, ttl / 10, 1, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var steps strings.Builder
				releases := 0
				release := func(context.Context, *hold) error {
					releases++
					return nil
				}
				h := hold{ttl: ttl, length: 2 * ttl, steps: &steps, lock: lock{c.acquire, c.renew, release}}

				rest, _ := h.attempt(t.Context())

				require.Equal(t, c.worked, time.Duration(strings.Count(steps.String(), "\n"))*20*time.Millisecond)
				require.Equal(t, c.releases, releases)
				require.Equal(t, c.rests, rest > 0)
			})
		})
	}
}
