package chaos

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/lockkeys"
	"github.com/redlock-go/redlock/internal/chaos/worklog"
)

// This file has the rule of progress. While nobody works and the servers answer, a waiter that keeps asking gets the lock:
// at once after a release that has run, and otherwise within a few of the TTLs that the acquire has set. A lock that breaks
// the rule is "never free".
//
// How long a waiter has waited is no evidence, since the machine may be busy. The evidence is a request for the lock that
// led to no hold, a key that is overdue, and a hold once the test has deleted that key. scenario_release.go finds the
// first two after a release.

// A key may outlast its holder by a few TTLs, which leaves room for a renewal that adds to what is left, and by a minute, for
// one that sets a fixed TTL.
const (
	fewTTLs  = 5
	fixedTTL = time.Minute
)

// holdEnd is what came before a standstill, in the words of its violation. %s is the client.
type holdEnd string

const (
	died           holdEnd = "%s died"                // or it is still there, and is killed first
	requestFailed  holdEnd = "a request of %s failed" // it has stopped working, and its key has to expire
	releaseRefused holdEnd = "the servers refused the release of %s"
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
	end      holdEnd
	since    time.Duration // when the holder could last have renewed by right
	ttl      time.Duration // $CHAOS_TTL
	acquired acquiredTTLs

	before, after lockkeys.Keys // at the start of the watch, and those that are left at its end
	watched       time.Duration
	hasTime       bool // a key without a TTL stores a time of day, or could not be read
}

// overdue returns the keys that break the rule, if they are what keeps the lock closed.
func (st standstill) overdue() lockkeys.Keys { return st.after.Where(st.isOverdue) }

func (st standstill) isOverdue(k lockkeys.Key) bool {
	switch {
	case st.end == releaseRefused, st.exceedsAcquiredTTL(k):
		return true
	case st.runsDown(k), st.hasTime: // the lock's expiry may be in that value
		return false
	}

	// The key will never expire. But one without a TTL may count only while another one exists.
	return k.HasTTL() || len(st.expiring()) == 0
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

// demandProgress applies the rule to the keys that a death or a failed request has left. It returns nil if it has no evidence.
func (s *scenarioPlay) demandProgress(ctx context.Context, end holdEnd, keys lockkeys.Keys) error {
	// A careful lock keeps a quarantine after a server's restart or loss of keys, and its end would be taken for the proof.
	mayQuarantine := s.r.c.scenario.restarts || s.r.c.scenario.losesKeys
	if len(keys) == 0 || mayQuarantine {
		return nil
	}

	// A holder that lives, and has sent no release, may keep the lock by right.
	st := standstill{end: end, since: s.now(), ttl: s.ttl, acquired: s.acquired, after: keys}
	switch {
	case end != died:
	case s.r.clients.current(s.holder()).name == s.target.Client:
		s.inject(ctx, fault.Fault{Kind: fault.KillClient, Client: s.holder()})()
		st.since = s.now()
	case s.fault == fault.KillClient:
		st.since = s.began
	}

	st, err := s.watchUntilSettled(ctx, st)
	if err != nil || len(st.overdue()) == 0 {
		return err
	}
	return s.proveNeverFree(ctx, st)
}

// proveNeverFree deletes the overdue keys, and reports the violation if the lock is then acquired.
func (s *scenarioPlay) proveNeverFree(ctx context.Context, st standstill) error {
	blockedUntil := s.now()
	isAcquired, err := s.freeLock(ctx, st.overdue())
	if err != nil {
		return nothingShown("nobody acquired the lock after its last hold, and the test could not delete its keys to find out why: %s",
			s.r.testbed.Secrets.Hide(err.Error()))
	}
	if !isAcquired {
		return nil
	}
	return s.reportViolation(judge.RuleNeverFree, blockedUntil, s.describeStandstill(st, blockedUntil), s.target)
}

// watchUntilSettled watches the keys again and again, until none is about to expire. If that takes too long, none is left.
func (s *scenarioPlay) watchUntilSettled(ctx context.Context, st standstill) (_ standstill, err error) {
	const watches = 4 // enough for a key that is near its expiry after the first
	for range watches {
		st, err = s.watchKeys(ctx, st)
		if err != nil || len(st.overdue()) == 0 || st.isSettled(s.now()+s.watchLength()*5/4) {
			return st, err
		}
	}
	return standstill{}, nil
}

// watchLength is a TTL, and enough for some requests of a rival that asks once in a second.
func (s *scenarioPlay) watchLength() time.Duration { return max(s.ttl, 4*time.Second) }

// watchKeys watches the keys that were left. None is left afterwards if anybody has worked meanwhile, or nobody has asked.
func (s *scenarioPlay) watchKeys(ctx context.Context, st standstill) (standstill, error) {
	st.before = st.after
	st.watched = s.watchLength()
	logged := s.r.workLog.size()
	end := s.now() + st.watched

	waiters := s.r.keys.Listen(ctx, st.before, false)
	defer waiters.Close()
	isOver := func() bool { return s.hasRival() || s.now() > end }
	if err := s.awaitAsking(ctx, waiters, st.before, func() bool { return waiters.HeardAt() != 0 || isOver() }); err != nil {
		return standstill{}, err
	}

	// The listener is closed now, or it would take the reads below for a rival's.
	waiters.Close()

	// The keys are read often, since one that expires and is set anew would look like one that is renewed.
	for isLast := false; !isLast; isLast = isOver() {
		if err := s.watchFor(ctx, s.ttl/10); err != nil {
			return standstill{}, err
		}
		st.after = s.r.keys.ReadAgain(ctx, st.after).Lasting(st.after, s.now())
	}
	if waiters.HeardAt() == 0 || s.r.workLog.size() != logged {
		return standstill{}, nil
	}

	st.hasTime = slices.ContainsFunc(st.after, func(k lockkeys.Key) bool { return !k.HasTTL() && s.r.keys.MayStoreTime(ctx, k) })
	return st, nil
}

// freeLock deletes keys, and tells whether the lock was then acquired. It ends the clients, since the test itself has now
// broken the lock.
func (s *scenarioPlay) freeLock(ctx context.Context, keys lockkeys.Keys) (isAcquired bool, _ error) {
	s.readLog()
	if s.hasRival() { // it did not need the deletion
		return false, nil
	}
	holds := len(s.holds)

	for _, k := range keys {
		err := s.r.testbed.WithDatabase(ctx, k.Member, k.DB, func(c *redis.Client) error { return c.Del(ctx, k.Name).Err() })
		if err != nil {
			return false, err
		}
	}

	waiters := s.r.keys.Listen(ctx, keys, false)
	defer waiters.Close()
	end := s.now() + s.watchLength()
	// The error is ignored: a violation from here on is the test's own doing, and playOnce reports an interrupt.
	_ = s.awaitAsking(ctx, waiters, keys, func() bool { return len(s.holds) > holds || s.now() > end })

	s.r.clients.killAll()
	s.readLog()
	return len(s.holds) > holds, nil
}

// describeStandstill says how the hold ended, names some of the overdue keys, and says what is wrong with them.
func (s *scenarioPlay) describeStandstill(st standstill, until time.Duration) string {
	var parts []string
	for _, k := range st.overdue().Preferring(func(k lockkeys.Key) bool { return strings.Contains(k.Name, s.target.Lock) }) {
		part := fmt.Sprintf("%.60q, %s", s.r.testbed.Secrets.Hide(k.Name), st.whyOverdue(k, until))
		if len(parts) < 3 && !slices.Contains(parts, part) {
			parts = append(parts, part)
		}
	}

	return fmt.Sprintf(string(st.end)+", and nobody acquired %q for %.1f s, until the test deleted %s",
		s.target.Client, s.target.Lock, (until - s.target.Proven).Seconds(), strings.Join(parts, ", and "))
}

func (st standstill) whyOverdue(k lockkeys.Key, now time.Duration) string {
	switch {
	case st.end == releaseRefused:
		return "which still had its value"
	case !k.HasTTL():
		return "which had no TTL"
	case st.outlastsItsTTLs(k):
		return fmt.Sprintf("which had %.0f s left, although the acquire sets %.0f s", (k.Expires - now).Seconds(), st.acquired[k.Name].Seconds())
	}
	return "whose TTL was set again and again"
}
