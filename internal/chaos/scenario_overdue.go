package chaos

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/lockkeys"
	"github.com/redlock-go/redlock/internal/chaos/worklog"
)

// This file tells the keys that keep a lock closed by right from those that are overdue. Deleting any lock's key frees it,
// so the rule of progress may touch only the overdue ones.

// A key may outlast its holder by a few TTLs, which leaves room for a renewal that adds to what is left, and by a minute, for
// one that sets a fixed TTL.
const (
	fewTTLs  = 5
	fixedTTL = time.Minute
)

// acquiredTTLs has, by name, the TTL that an undisturbed acquire gives each of its keys. A key without one is not in it.
type acquiredTTLs map[string]time.Duration

// ttlsOf takes the TTLs from keys that were read early in a hold. If a renewal came first, they only allow more.
func ttlsOf(keys lockkeys.Keys, h worklog.Hold) acquiredTTLs {
	ttls := make(acquiredTTLs)
	for _, k := range keys.Where(lockkeys.Key.HasTTL) {
		ttls[k.Name] = max(ttls[k.Name], k.Expires-h.First)
	}
	return ttls
}

func (ttls acquiredTTLs) hasLostItsTTL(k lockkeys.Key) bool { return !k.HasTTL() && ttls[k.Name] > 0 }

// standstill is a time in which a waiter has asked for the lock, and nobody has worked.
type standstill struct {
	since    time.Duration // when a holder could last have renewed by right
	ttl      time.Duration // $CHAOS_TTL
	acquired acquiredTTLs

	isReleaseRefused bool // the servers have refused to delete the keys
	mayQuarantine    bool // a careful lock may be waiting after a restart or a loss of keys

	before, after lockkeys.Keys // at the start of the watch, and those that are left at its end
	watched       time.Duration
	hasTime       bool // a key without a TTL stores a time of day, or could not be read
}

// overdue returns the keys that break the rule, if they are what keeps the lock closed.
func (st standstill) overdue() lockkeys.Keys { return st.after.Where(st.isOverdue) }

func (st standstill) isOverdue(k lockkeys.Key) bool {
	switch {
	case st.isReleaseRefused, st.exceedsAcquiredTTL(k):
		return true
	case st.runsDown(k), st.hasTime: // the lock's expiry may be in that value
		return false
	}

	// The key will never expire. But one without a TTL may count only while another one exists, or be a counter beside
	// a quarantine.
	return k.HasTTL() || len(st.expiring()) == 0 && !st.mayQuarantine
}

// mayBeKeptByACopy reports whether the lock is closed for no reason that the keys alone could give.
func (st standstill) mayBeKeptByACopy() bool {
	if len(st.after) == 0 {
		return !st.mayQuarantine
	}
	return len(st.overdue()) > 0 && !slices.ContainsFunc(st.after, st.exceedsAcquiredTTL)
}

// exceedsAcquiredTTL reports whether one reading shows that a key will stay far longer than the acquire has promised.
func (st standstill) exceedsAcquiredTTL(k lockkeys.Key) bool {
	return st.outlastsItsTTLs(k) || st.acquired.hasLostItsTTL(k)
}

// outlastsItsTTLs reports whether a key's TTL runs for much longer than the acquire's. A lock may have a fixed long TTL, so
// a key whose acquire was not seen has no limit.
func (st standstill) outlastsItsTTLs(k lockkeys.Key) bool {
	ttl, isKnown := st.acquired[k.Name]
	return isKnown && k.Expires > st.since+max(fewTTLs*ttl, fewTTLs*st.ttl, fixedTTL)
}

// runsDown reports whether a key has a TTL that nobody has set again during the watch.
func (st standstill) runsDown(k lockkeys.Key) bool {
	// The expiry is only an estimate from PTTL, so a small shift of it does not count as a renewal.
	earlier := st.before[slices.IndexFunc(st.before, k.IsSameKey)]
	isRenewed := earlier.HasTTL() && k.Expires > earlier.Expires+st.watched/2
	return k.HasTTL() && !isRenewed
}

func (st standstill) expiring() lockkeys.Keys { return st.after.Where(st.runsDown) }

// isSettled reports whether no key that may expire by right has just done so, or will before a time. The acquire after such
// an expiry would be taken for the proof.
func (st standstill) isSettled(until time.Duration) bool {
	soonest := st.expiring().Where(func(k lockkeys.Key) bool { return !st.outlastsItsTTLs(k) }).FirstExpiry()
	isNear := soonest != 0 && soonest < until
	return !isNear && len(st.after) == len(st.before)
}

// watchUntilSettled watches the lock's keys again and again, until none is about to expire. It reports false if that takes too
// long, or if anybody has worked meanwhile.
func (s *scenarioPlay) watchUntilSettled(ctx context.Context) (_ standstill, isSettled bool, err error) {
	st := standstill{
		since: max(s.began, s.lastLineOf(s.r.clients.processes()...)), ttl: s.ttl, acquired: s.acquired,
		mayQuarantine: s.r.c.scenario.restarts || s.r.c.scenario.losesKeys, after: s.r.keys.Scan(ctx, s.target.Lock),
	}
	logged := s.r.workLog.size()
	hasWorked := func() bool { return s.r.workLog.size() != logged }

	const watches = 5 // enough for a key that is near its expiry after the first
	for range watches {
		st, err = s.watchKeys(ctx, st, hasWorked)
		if err != nil || hasWorked() {
			return standstill{}, false, err
		}

		// The test may go on to end the old copies, and then to delete keys.
		changesEnd := s.now() + s.ttl + 2*s.watchLength()
		isClosedByRight := len(st.after) > 0 && len(st.overdue()) == 0
		if isClosedByRight || st.isSettled(changesEnd) {
			return st, true, nil
		}
	}
	return standstill{}, false, nil
}

// watchLength is a TTL, and enough for some requests of a rival that asks once in a second.
func (s *scenarioPlay) watchLength() time.Duration { return max(s.ttl, 4*time.Second) }

// watchKeys watches the keys that were left, unless it is interrupted.
func (s *scenarioPlay) watchKeys(ctx context.Context, st standstill, isInterrupted func() bool) (standstill, error) {
	st.before = st.after
	st.watched = s.watchLength()
	end := s.now() + st.watched

	// The keys are read often, since one that expires and is set anew would look like one that is renewed.
	for s.now() < end && !isInterrupted() {
		if err := s.watchFor(ctx, s.ttl/10); err != nil {
			return standstill{}, err
		}
		st.after = s.r.keys.ReadAgain(ctx, st.after).Lasting(st.after, s.now())
	}

	st.hasTime = slices.ContainsFunc(st.after, func(k lockkeys.Key) bool { return !k.HasTTL() && s.r.keys.MayStoreTime(ctx, k) })
	return st, nil
}

// describeOverdue names some of the overdue keys, and says what is wrong with them.
func (s *scenarioPlay) describeOverdue(st standstill) string {
	var parts []string
	for _, k := range st.overdue().Preferring(func(k lockkeys.Key) bool { return strings.Contains(k.Name, s.target.Lock) }) {
		part := fmt.Sprintf("%.60q, %s", s.r.testbed.Secrets.Hide(k.Name), st.whyOverdue(k, s.now()))
		if len(parts) < 3 && !slices.Contains(parts, part) {
			parts = append(parts, part)
		}
	}
	return strings.Join(parts, ", and ")
}

func (st standstill) whyOverdue(k lockkeys.Key, now time.Duration) string {
	switch {
	case st.isReleaseRefused:
		return "whose release the servers had refused"
	case !k.HasTTL():
		return "which had no TTL"
	case st.outlastsItsTTLs(k):
		return fmt.Sprintf("which had %.0f s left, although the acquire sets %.0f s", (k.Expires - now).Seconds(), st.acquired[k.Name].Seconds())
	}
	return "whose TTL was set again and again"
}
