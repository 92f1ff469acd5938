package docs

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file plays the rows of the guide's table "Trying and waiting" through a flush.

// The requests for one lock come so far apart that a plain SET NX would serve them all, flush or not.
const (
	requestGap  = 500 * time.Millisecond
	requestWork = 50 * time.Millisecond
)

// callerKind says what the caller in a row of the table needs.
type callerKind struct {
	maySkip     bool          // ErrHeld is no failure if another caller does the work
	canGoOn     bool          // ErrHeld and ErrNoQuorum are no failures
	deadline    time.Duration // of a request
	needsItsRow bool          // one quorum wait for all callers fails some of its requests
}

// callerKinds has the callers by the first cell of their rows.
var callerKinds = map[string]callerKind{
	"must do its work, however late":                                        {deadline: time.Hour},
	"may skip work that another caller is doing":                            {deadline: time.Hour, maySkip: true},
	"reports `ErrHeld` as a failure, even if your old lock tried only once": {deadline: time.Hour, needsItsRow: true},
	"has a deadline of a few seconds, or can go on without the lock":        {deadline: 3 * time.Second, canGoOn: true, needsItsRow: true},
}

// guidesWaits returns the options of each row of the table.
func guidesWaits(t *testing.T) map[string][]redlock.LockOption {
	t.Helper()
	waits := make(map[string][]redlock.LockOption)
	for caller, cells := range waitTable(t) {
		waits[caller] = nil
		for i, option := range []func(time.Duration) redlock.LockOption{redlock.WithHolderWait, redlock.WithQuorumWait} {
			if cells[i] != "none" {
				waits[caller] = append(waits[caller], option(durationIn(t, cells[i])))
			}
		}
	}
	return waits
}

// waitTable returns the holder wait and the quorum wait of each caller, as the table writes them.
func waitTable(t *testing.T) map[string][]string {
	t.Helper()
	_, section, _ := strings.Cut(page(t, "docs/service.md"), "\n## Trying and waiting\n")
	section, _, _ = strings.Cut(section, "\n#")
	lines := table(section, "")
	require.Len(t, lines, 2+len(callerKinds))
	require.Equal(t, []string{"`WithHolderWait`", "`WithQuorumWait`"}, lines[0][1:])

	rows := make(map[string][]string)
	for _, cells := range lines[2:] {
		rows[cells[0]] = cells[1:]
	}
	require.ElementsMatch(t, slices.Collect(maps.Keys(callerKinds)), slices.Collect(maps.Keys(rows)), "each row needs an entry in callerKinds")
	return rows
}

func durationIn(t *testing.T, cell string) time.Duration {
	t.Helper()
	if cell == "`redlock.Forever`" {
		return redlock.Forever
	}

	d, err := time.ParseDuration(strings.ReplaceAll(cell, " ", ""))
	require.NoError(t, err)
	return d
}

// triesWith returns the same options for all callers, as for a port of a lock that tried once.
func triesWith(quorumWait time.Duration) map[string][]redlock.LockOption {
	waits := make(map[string][]redlock.LockOption)
	for caller := range callerKinds {
		waits[caller] = []redlock.LockOption{redlock.WithWait(0), redlock.WithQuorumWait(quorumWait)}
	}
	return waits
}

// serveAll sends n requests of each kind of caller to the processes in turn, and returns the errors of those that failed.
func serveAll(t *testing.T, processes []*redlock.Locker, waits map[string][]redlock.LockOption, n int) map[string][]error {
	t.Helper()
	results := make(map[string][]requestResult)
	var requests sync.WaitGroup
	for caller := range callerKinds {
		results[caller] = make([]requestResult, n)
	}
	for i := range n {
		for caller, kind := range callerKinds {
			requests.Go(func() {
				results[caller][i] = kind.serve(t.Context(), processes[i%len(processes)], caller, waits[caller])
			})
		}
		time.Sleep(requestGap)
	}
	requests.Wait()

	failures := make(map[string][]error)
	for caller, kind := range callerKinds {
		for i, r := range results[caller] {
			if !kind.isServed(r, results[caller]) {
				failures[caller] = append(failures[caller], fmt.Errorf("request %d: %w", i, r.err))
			}
		}
	}
	return failures
}

// requestResult is what became of one request.
type requestResult struct {
	began, ended time.Time
	err          error
}

func (k callerKind) serve(ctx context.Context, l *redlock.Locker, name string, opts []redlock.LockOption) requestResult {
	ctx, cancel := context.WithTimeout(ctx, k.deadline)
	defer cancel()

	began := time.Now()
	err := l.Do(ctx, name, func(context.Context) error { time.Sleep(requestWork); return nil }, opts...)
	return requestResult{began, time.Now(), errors.Join(err, ctx.Err())}
}

func (k callerKind) isServed(r requestResult, all []requestResult) bool {
	switch {
	case r.err == nil:
		return true
	case errors.Is(r.err, context.DeadlineExceeded):
		return false
	case k.canGoOn:
		return errors.Is(r.err, redlock.ErrHeld) || errors.Is(r.err, redlock.ErrNoQuorum)
	}

	didTheWork := func(other requestResult) bool {
		return other.err == nil && other.began.Before(r.ended) && other.ended.After(r.began)
	}
	return k.maySkip && errors.Is(r.err, redlock.ErrHeld) && slices.ContainsFunc(all, didTheWork)
}

// playWaits runs two processes on a topology, and returns the failures of the requests that follow the event.
func playWaits(t *testing.T, topology string, mode []redlock.Option, event func(outageStage), waits map[string][]redlock.LockOption) (failures map[string][]error) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := outageTopologies[topology]()
		for _, server := range s.masters {
			server.Delay(time.Millisecond)
		}
		processes := []*redlock.Locker{s.newLocker(t, mode...), s.newLocker(t, mode...)}
		require.NoError(t, processes[0].InitForce(t.Context()))
		require.Empty(t, serveAll(t, processes, triesWith(0), 4), "tries fail even before the event")

		synctest.Wait()
		event(s)
		failures = serveAll(t, processes, waits, 56) // the last come after the longest quarantine
	})
	return failures
}

func TestTheGuidesWaitsFailNoRequestAfterAFlush(t *testing.T) {
	waits := guidesWaits(t)
	modes := map[string][]redlock.Option{"default": nil, "cache mode": {redlock.WithCacheMode()}, "best effort": {redlock.WithBestEffort()}}
	for topology := range outageTopologies {
		for name, mode := range modes {
			t.Run(topology+"/"+name, func(t *testing.T) {
				require.Empty(t, playWaits(t, topology, mode, outageStage.flushAll, waits))
			})
		}
	}
}

// This is why the table has several rows.
func TestOneQuorumWaitForAllCallersFailsRequestsAfterAFlush(t *testing.T) {
	waits := triesWith(advisedQuorumWait(t))
	for topology := range outageTopologies {
		t.Run(topology, func(t *testing.T) {
			require.Empty(t, playWaits(t, topology, nil, func(outageStage) {}, waits), "without a flush")

			failures := playWaits(t, topology, nil, outageStage.flushAll, waits)
			for caller, kind := range callerKinds {
				switch {
				case kind.needsItsRow:
					require.Greater(t, len(failures[caller]), 10, caller)
				case kind.maySkip:
					require.Empty(t, failures[caller], "a try is as good as this row's holder wait of 0")
				}
			}
		})
	}
}

// advisedQuorumWait returns the quorum wait that the table gives to the callers that wait through an outage.
func advisedQuorumWait(t *testing.T) time.Duration {
	t.Helper()
	var advised []time.Duration
	for caller, cells := range waitTable(t) {
		if !callerKinds[caller].canGoOn && durationIn(t, cells[1]) != redlock.Forever {
			advised = append(advised, durationIn(t, cells[1]))
		}
	}
	require.Len(t, slices.Compact(advised), 1)
	return advised[0]
}

// A port whose Unlock returns the error of Release must not fail for an outage that its lease survives.
func TestTheGuidesWaitsLetAReleaseOutlastAShortOutage(t *testing.T) {
	for caller, opts := range guidesWaits(t) {
		if callerKinds[caller].canGoOn {
			continue
		}

		synctest.Test(t, func(t *testing.T) {
			mems := locktest.InitialisedNodes(t, 1)
			lease, err := locktest.OverMem(t, mems, locktest.NoLog).Acquire(t.Context(), "x", opts...)
			require.NoError(t, err)

			mems[0].Kill()
			time.AfterFunc(time.Second, mems[0].Start)
			require.NoError(t, lease.Release(t.Context()), caller)
		})
	}
}

func TestTheGuidesWaitsLetMandatoryWorkOutlastALongOutage(t *testing.T) {
	opts := guidesWaits(t)["must do its work, however late"]
	synctest.Test(t, func(t *testing.T) {
		mems := locktest.InitialisedNodes(t, 1)
		l := locktest.OverMem(t, mems, locktest.NoLog)
		mems[0].Kill()
		time.AfterFunc(10*time.Minute, mems[0].Start)
		require.NoError(t, l.Do(t.Context(), "x", context.Cause, opts...))
	})
}

func TestTheGuidesWaitsFailNoRequestAfterAFlush_OnRedis(t *testing.T) {
	testmain.Long(t)
	servers := redistest.Start(t, 1, redisproc.Options{})
	shortQuarantine := redlock.WithMaxTTL(3 * time.Second)
	processes := []*redlock.Locker{
		locktest.OverServers(t, servers, shortQuarantine, locktest.NoLog),
		locktest.OverServers(t, servers, shortQuarantine, locktest.NoLog),
	}

	require.NoError(t, redistest.Admin(t, servers[0]).FlushDB(t.Context()).Err())
	_, err := processes[0].TryAcquire(t.Context(), "x")
	require.ErrorIs(t, err, redlock.ErrQuarantined)
	require.Empty(t, serveAll(t, processes, guidesWaits(t), 12))
}

// docs/topologies.md advises another database for the locks on a cache that is flushed.
func TestAFlushOfAnotherDatabaseCostsNothing_OnRedis(t *testing.T) {
	server := redistest.Start(t, 1, redisproc.Options{})[0]
	node := redlock.Master(&redis.Options{Addr: server.Addr(), DB: 1})
	l := locktest.OverRealGroup(t, []redlock.Node{node}, redlock.WithCacheMode(), locktest.NoLog)
	require.NoError(t, l.InitForce(t.Context()))
	held, err := l.Acquire(t.Context(), "held")
	require.NoError(t, err)

	require.NoError(t, redistest.Admin(t, server).FlushDB(t.Context()).Err())
	require.NoError(t, l.Do(t.Context(), "x", context.Cause, redlock.WithWait(0)))
	require.NoError(t, held.Release(t.Context()))
}
