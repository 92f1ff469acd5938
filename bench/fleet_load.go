package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"
)

// This file runs the load of "bench -fleet", and says which of its seconds were normal. A call counts for the second in which
// it was due, and its latency begins then. So a load that falls behind, or waits for an answer, cannot look healthy.

const (
	normalShare    = 0.95 // of a second's calls, which must succeed in time
	grantLimit     = time.Second
	pingLimit      = 100 * time.Millisecond
	pingsPerSecond = 20
)

// mostMissed is the percentage of a healthy fleet's calls that may fail or be late.
const mostMissed = 100 * (1 - normalShare)

// tally counts by the second of a fleet's run. It is safe for concurrent use.
type tally struct {
	mu     sync.Mutex
	counts map[int]int
}

func (t *tally) add(second int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.counts == nil {
		t.counts = make(map[int]int)
	}
	t.counts[second]++
}

// between returns the counts of the seconds from first to below end.
func (t *tally) between(first, end int) (counts []int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for second := first; second < end; second++ {
		counts = append(counts, t.counts[second])
	}
	return counts
}

func total(counts []int) (sum float64) {
	for _, count := range counts {
		sum += float64(count)
	}
	return sum
}

// percentMissed returns the percentage of calls that failed or were late. In each second, due calls were due.
func percentMissed(successes []int, due int) float64 {
	all := float64(due * len(successes))
	return 100 * (all - total(successes)) / all
}

// untilNormal returns the number of seconds after which all that follow are normal. In each of them, due calls were due.
func untilNormal(successes []int, due int) int {
	for second, count := range slices.Backward(successes) {
		if float64(count) < normalShare*float64(due) {
			return second + 1
		}
	}
	return 0
}

// fleet is the processes of one cell and the application beside them, while they run.
type fleet struct {
	size  int
	began time.Time

	grants, pongs            tally // those that came in time
	dataDials, sentinelDials tally

	mu        sync.Mutex
	pingTimes map[int][]time.Duration // by the second
	lastErr   error                   // of the latest acquire that failed
}

func newFleet(size int) *fleet {
	return &fleet{size: size, began: time.Now(), pingTimes: make(map[int][]time.Duration)}
}

// at returns the time at which the given one of count evenly spread calls is due in a second.
func (f *fleet) at(second, call, count int) time.Time {
	return f.began.Add(time.Duration(second)*time.Second + time.Duration(call)*time.Second/time.Duration(count))
}

// pauseUntil waits until t, and reports whether ctx has lasted. It sets no timer that is already due, because two such
// timers crash the race detector in virtual time.
func pauseUntil(ctx context.Context, t time.Time) bool {
	if left := time.Until(t); left > 0 {
		return pause(ctx, left)
	}
	return ctx.Err() == nil
}

// await waits for the beginning of a second, or until ctx ends.
func (f *fleet) await(ctx context.Context, second int) {
	pauseUntil(ctx, f.at(second, 0, 1))
}

// awaitCounts waits until the counts of all seconds before end are final.
func (f *fleet) awaitCounts(ctx context.Context, end int) bool {
	return pauseUntil(ctx, f.at(end, 0, 1).Add(grantLimit))
}

func (f *fleet) countDial(toSentinel bool) {
	second := int(time.Since(f.began) / time.Second)
	if toSentinel {
		f.sentinelDials.add(second)
	} else {
		f.dataDials.add(second)
	}
}

// runProcess plays the process with the given index from its first second until ctx ends.
func (f *fleet) runProcess(ctx context.Context, index, first int, open func() (remote, error)) {
	if !pauseUntil(ctx, f.at(first, index, f.size)) {
		return
	}
	c, err := open()
	if err != nil {
		f.noteFailure(err)
		return
	}

	// Calls overlap, as those of a service's requests do. The client closes first, which ends those that hang.
	var calls sync.WaitGroup
	defer calls.Wait()
	defer c.close()
	for second := first; pauseUntil(ctx, f.at(second, index, f.size)); second++ {
		calls.Go(func() { f.lockOnce(ctx, c, index, second) })
	}
}

// lockOnce gives its call no deadline, so that the library's own timeouts decide what a slow server gets.
func (f *fleet) lockOnce(ctx context.Context, c remote, index, second int) {
	release, err := c.acquire(ctx, fmt.Sprintf("fleet-%d-%d", index, second))
	if err != nil {
		f.noteFailure(err)
		return
	}

	if time.Since(f.at(second, index, f.size)) <= grantLimit {
		f.grants.add(second)
	}
	_ = release()
}

func (f *fleet) noteFailure(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lastErr = err
}

// explain returns an error with the given text and the latest failure of an acquire.
func (f *fleet) explain(text string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.lastErr == nil {
		return fmt.Errorf("%s; no acquire has failed", text)
	}
	return fmt.Errorf("%s; the latest failure: %w", text, f.lastErr)
}

// runPings plays the application until ctx ends.
func (f *fleet) runPings(ctx context.Context, ping func(context.Context) error) {
	for i := 0; ; i++ {
		second := i / pingsPerSecond
		due := f.at(second, i%pingsPerSecond, pingsPerSecond)
		if !pauseUntil(ctx, due) {
			return
		}
		if time.Since(due) > pingLimit { // it has failed already, behind a slow one
			continue
		}

		sent := time.Now()
		if ping(ctx) != nil {
			continue
		}
		f.notePing(second, time.Since(sent))
		if time.Since(due) <= pingLimit {
			f.pongs.add(second)
		}
	}
}

func (f *fleet) notePing(second int, took time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.pingTimes[second] = append(f.pingTimes[second], took)
}

// pingMillis returns the p-th quantile of the PINGs in the seconds from first to below end.
func (f *fleet) pingMillis(first, end int, p float64) float64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	var took []time.Duration
	for second := first; second < end; second++ {
		took = append(took, f.pingTimes[second]...)
	}
	return micros(took, p) / 1000
}

// recovery returns how many of the seconds from first to below end passed until locks and PINGs were normal, and stayed so.
func (f *fleet) recovery(first, end int) (locks, pings int) {
	return untilNormal(f.grants.between(first, end), f.size), untilNormal(f.pongs.between(first, end), pingsPerSecond)
}

// awaitNormal watches from the second first until locks and PINGs have been normal for steady seconds, or for limit seconds.
// Seconds before the one in which mayEnd turns true are not steady. It returns the first second that it has not watched.
func (f *fleet) awaitNormal(ctx context.Context, first, steady, limit int, mayEnd func() bool) (end int) {
	earliest := first
	for end = first + 1; f.awaitCounts(ctx, end); end++ {
		if !mayEnd() {
			earliest = end + 1 // the second end has passed while its counts became final
		}

		locks, pings := f.recovery(first, end)
		normalSince := max(earliest, first+locks, first+pings)
		if end-normalSince >= steady {
			break
		}
		// A recovery just before the limit gets the time to prove itself.
		if normalSince > first+limit {
			break
		}
	}
	return end
}
