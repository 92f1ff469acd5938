package redlock

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/waiters"
)

var (
	callBegin = time.Unix(1_000_000, 0)

	errTaken  = &QuorumError{N: 1, Need: 1, Held: 1}
	errDown   = &QuorumError{N: 1, Need: 1, Failed: 1}
	errPaused = &QuorumError{N: 1, Need: 1, Held: 1, RetryAfter: 8 * time.Second, paused: true}
)

// second returns the time n seconds into the call.
func second(n float64) time.Time { return callBegin.Add(time.Duration(n * float64(time.Second))) }

// limitsOf returns the limits of a call that has begun its first try.
func limitsOf(tick tickLimits, given ...LockOption) limits {
	r := request{callOptions: callOptions{opts: defaults().lock}}
	for _, option := range given {
		option.applyLock(&r.opts)
	}
	lim := r.newLimits(tick, callBegin)
	lim.beginTry(callBegin)
	return lim
}

// deadline returns when the wait of a call that begins now ends.
func (opts *lockSettings) deadline() time.Time {
	r := request{callOptions: callOptions{opts: *opts}}
	return r.newLimits(tickLimits{}, time.Now()).waitEnd
}

func TestLimits_FirstTry(t *testing.T) {
	for name, c := range map[string]struct {
		wait, nextTick time.Duration
		queues         bool
		end            time.Time
	}{
		"no limit":           {Forever, 0, true, time.Time{}},
		"a try":              {0, 0, false, time.Time{}},
		"the shortest wait":  {1, 0, true, callBegin.Add(1)},
		"the tick is sooner": {Forever, 3 * time.Second, true, second(3)},
		"the wait is sooner": {time.Second, 3 * time.Second, true, second(1)},
	} {
		t.Run(name, func(t *testing.T) {
			lim := limitsOf(tickLimits{wait: c.nextTick}, WithWait(c.wait))
			require.Equal(t, c.queues, lim.queues)
			require.Equal(t, c.end, lim.checkAt)
			require.Equal(t, limits{settleBy: c.end}, lim.forPermit())
		})
	}
}

func TestLimits_AWaitEndsWithItsVerdict(t *testing.T) {
	lim := limitsOf(tickLimits{}, WithWait(5*time.Second))
	require.False(t, lim.isCheckDue(second(4)))
	require.NoError(t, lim.reviewWait(errTaken, second(4)))

	require.True(t, lim.isCheckDue(second(5)))
	require.ErrorIs(t, lim.reviewWait(errTaken, second(5)), ErrHeld)
	require.ErrorIs(t, lim.reviewWait(errDown, second(5)), ErrNoQuorum)
	require.ErrorIs(t, lim.reviewWait(nil, second(5)), errNoVerdict)
}

func TestLimits_AfterAFailure(t *testing.T) {
	wait := WithWait(10 * time.Second)
	quorumWait := WithQuorumWait(30 * time.Second)
	waits := limitsOf(tickLimits{}, wait)
	outlasts := limitsOf(tickLimits{}, wait, quorumWait)
	job := limitsOf(tickLimits{lastTryAt: second(20)}, wait, quorumWait)
	polled := outlasts
	polled.holder.noteVerdict(errTaken, second(8))

	for name, c := range map[string]struct {
		limits   limits
		failure  failure
		failedAt float64
		want     retryKind
		retryAt  float64
		queues   bool // the next try does
	}{
		"held":                         {outlasts, failure{err: errTaken}, 10, giveUp, 10, false},
		"no quorum":                    {waits, failure{err: errDown}, 10, giveUp, 10, false},
		"no answer yet":                {waits, failure{err: errNoVerdict}, 10, retryAtOnce, 10, false},
		"a quorum wait":                {outlasts, failure{err: errDown}, 10, retryInTurn, 30, false},
		"a quorum wait that is over":   {outlasts, failure{err: errDown}, 30, giveUp, 30, false},
		"a quorum wait after a holder": {polled, failure{err: errDown}, 30, retryInTurn, 38, false},
		"a quorum wait before a tick":  {job, failure{err: errDown}, 10, retryInTurn, 20, false},
		"the context has ended":        {outlasts, failure{err: &diag.Ended{Ctx: context.Canceled, Verdict: errDown}}, 10, giveUp, 10, false},
		"not admitted":                 {waits, failure{err: errDown, backoff: time.Second}, 2, retryLater, 3, true},
		"not admitted, and too late":   {waits, failure{err: errDown, backoff: time.Second}, 10, giveUp, 10, false},
		"a run record to withdraw":     {waits, failure{err: errDown, backoff: time.Second, mustRetry: true}, 10, retryLater, 11, false},
		"a crash pause within a wait":  {waits, failure{err: errPaused, backoff: time.Second}, 2, retryLater, 7, true},
		"a crash pause beyond its end": {waits, failure{err: errPaused, backoff: time.Second}, 3, giveUp, 3, true},
	} {
		t.Run(name, func(t *testing.T) {
			kind, retryAt := c.limits.planRetry(c.failure, second(c.failedAt))
			require.Equal(t, c.want, kind)
			require.Equal(t, second(c.retryAt), retryAt)

			c.limits.beginTry(retryAt)
			require.Equal(t, c.queues, c.limits.queues)
			require.Equal(t, kind == retryInTurn, c.limits.settleBy.IsZero(), "only an outage lifts the deadline of a split vote")
		})
	}
}

func TestLimits_AHolderWaitInItsLine(t *testing.T) {
	type findings = []waiters.Findings
	held := func(from, to float64) waiters.Findings {
		return waiters.Findings{HeldFrom: second(from), HeldAt: second(to)}
	}
	withOutage := func(f waiters.Findings, at float64) waiters.Findings {
		f.FailedAt = second(at)
		if f.FailedAt.After(f.HeldAt) {
			f.Outage = errDown
		}
		return f
	}

	for name, c := range map[string]struct {
		found  findings
		endsAt float64
		want   error
	}{
		"a holder":                      {findings{held(0, 4.5)}, 5, ErrHeld},
		"a holder from before the call": {findings{held(-9, 4.5)}, 5, ErrHeld},
		"a late first answer":           {findings{held(3, 7.5)}, 8, ErrHeld},
		"a holder, and then silence":    {findings{held(0, 3)}, 5, errNoVerdict},
		"an outage first":               {findings{withOutage(held(12, 16.5), 11)}, 17, ErrHeld},
		"an outage between two reads":   {findings{held(0, 2), withOutage(held(4, 6.5), 3)}, 7, ErrHeld},
		"an outage that stays":          {findings{withOutage(held(0, 2), 4)}, 22, errNoVerdict},
		"an outdated holder":            {findings{{FailedAt: second(4), Outage: errDown}, held(0, 2)}, 20, errNoVerdict},
		"the next tick":                 {findings{withOutage(held(58, 58), 57)}, 60, ErrHeld},
	} {
		t.Run(name, func(t *testing.T) {
			lim := limitsOf(tickLimits{wait: time.Minute}, WithHolderWait(5*time.Second), WithQuorumWait(20*time.Second))
			for _, f := range c.found {
				lim.holder.noteFindings(f)
			}

			end := second(c.endsAt)
			require.NoError(t, lim.reviewWait(errTaken, end.Add(-holderCheck/2)))
			require.Equal(t, end, lim.checkAt)
			require.ErrorIs(t, lim.reviewWait(errTaken, end), c.want)
		})
	}
}

func TestLimits_AHolderWaitAfterItsLastTry(t *testing.T) {
	for name, c := range map[string]struct {
		believed, found error
		triedAt         float64
		want            retryKind
	}{
		"the holder is confirmed": {errTaken, errTaken, 5, giveUp},
		"the outage is confirmed": {errDown, errDown, 20, giveUp},
		"an outage has begun":     {errTaken, errDown, 5, retryInTurn},
		"the outage is over":      {errDown, errTaken, 20, retryLater},
	} {
		t.Run(name, func(t *testing.T) {
			lim := limitsOf(tickLimits{}, WithHolderWait(5*time.Second), WithQuorumWait(20*time.Second))
			lim.holder.noteVerdict(c.believed, callBegin)
			end := second(c.triedAt)
			lim.beginTry(end)
			require.False(t, lim.queues)

			kind, _ := lim.planRetry(failure{err: c.found}, end)
			require.Equal(t, c.want, kind)
		})
	}
}
