package chaos

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/lockkeys"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file has the rule "never free": the holder is dead, a rival keeps asking, the keys do not come nearer to their
// expiry, and the rival acquires the lock once the test has deleted them.

// proveNeverFree applies the rule to a lock that no rival has acquired in time. If the rule does not hold, it returns
// the error inconclusive.
func (s *scenarioPlay) proveNeverFree(ctx context.Context, inconclusive error) error {
	keys := s.r.keys.Scan(ctx, s.target.Lock)
	if len(keys) == 0 {
		return inconclusive
	}

	// A holder that lives may keep the lock by right.
	if s.r.clients.current(s.holder()).name == s.target.Client {
		s.inject(ctx, fault.Fault{Kind: fault.KillClient, Client: s.holder()})()
	}
	stuck, err := s.findStuck(ctx, keys)
	if err != nil {
		return err
	}
	if len(stuck) == 0 {
		return inconclusive
	}

	blockedUntil := s.now()
	isAcquired, err := s.freeLock(ctx, stuck)
	if err != nil {
		return nothingShown("nobody acquired the lock after its holder's death, and the test could not delete its keys to find out why: %s",
			s.r.testbed.Secrets.Hide(err.Error()))
	}
	if !isAcquired {
		return inconclusive
	}

	text := fmt.Sprintf("%s died, and nobody acquired %q for %.0f s, until the test deleted %s",
		s.target.Client, s.target.Lock, (blockedUntil - s.target.Proven).Seconds(), s.describeStuck(stuck))
	return s.reportViolation(judge.RuleNeverFree, blockedUntil, text, s.target)
}

// describeStuck names some of the keys, and says why they would not expire.
func (s *scenarioPlay) describeStuck(keys lockkeys.Keys) string {
	var parts []string
	for _, k := range keys.Preferring(func(k lockkeys.Key) bool { return strings.Contains(k.Name, s.target.Lock) }) {
		why := "which had no TTL"
		if k.HasTTL() {
			why = "whose TTL the waiters set again and again"
		}
		part := fmt.Sprintf("%.60q, %s", s.r.testbed.Secrets.Hide(k.Name), why)
		if len(parts) < 3 && !slices.Contains(parts, part) {
			parts = append(parts, part)
		}
	}
	return strings.Join(parts, ", and ")
}

// findStuck returns the keys that will stay for ever. It waits out the expiries that are near, since the acquire after
// one would be taken for the proof.
func (s *scenarioPlay) findStuck(ctx context.Context, keys lockkeys.Keys) (lockkeys.Keys, error) {
	const watches = 4 // enough for a key that is near its expiry after the first
	for range watches {
		left, err := s.watchRemainingKeys(ctx, keys)
		stuck := left.stuck(s.soloKeys)
		if err != nil || len(stuck) == 0 {
			return nil, err
		}

		if left.isSettled(keys, s.now()+s.watchLength()*5/4) {
			return stuck, nil
		}
		keys = left.all()
	}
	return nil, nil
}

// watchLength is a TTL, and enough for some requests of a rival that asks once in a second.
func (s *scenarioPlay) watchLength() time.Duration { return max(s.ttl, 4*time.Second) }

// remainingKeys are the keys that have outlasted a dead holder.
type remainingKeys struct {
	expiring   lockkeys.Keys // their TTL runs down
	renewed    lockkeys.Keys // their TTL is set again and again
	persistent lockkeys.Keys // they have no TTL
	hasTime    bool          // a persistent key stores a time of day, or could not be read
}

func (left remainingKeys) all() lockkeys.Keys {
	return slices.Concat(left.expiring, left.renewed, left.persistent)
}

// isSettled reports whether none of the watched keys has just expired, and none will before a time.
func (left remainingKeys) isSettled(watched lockkeys.Keys, until time.Duration) bool {
	soonest := left.expiring.FirstExpiry()
	isNear := soonest != 0 && soonest < until
	return !isNear && len(left.all()) == len(watched)
}

// stuck returns the keys that will never expire. soloKeys are the keys of an undisturbed hold, if they are known.
func (left remainingKeys) stuck(soloKeys lockkeys.Keys) lockkeys.Keys {
	withLostTTL := left.persistent.WithLostTTL(soloKeys)
	switch {
	case len(withLostTTL) > 0:
		return withLostTTL
	case left.hasTime: // the lock's expiry may be in that value
		return nil
	case len(left.expiring) > 0: // a key without a TTL may count only while another one exists
		return left.renewed
	}
	return slices.Concat(left.persistent, left.renewed)
}

// watchRemainingKeys watches keys for a TTL. It returns none if anybody has worked meanwhile, or nobody has asked for
// them.
func (s *scenarioPlay) watchRemainingKeys(ctx context.Context, keys lockkeys.Keys) (left remainingKeys, err error) {
	length := s.watchLength()
	logged := s.r.workLog.size()
	end := s.now() + length

	waiters := s.r.keys.Listen(ctx, keys, false)
	defer waiters.Close()
	if err := s.awaitAsking(ctx, waiters, keys, func() bool { return s.hasRival() || s.now() > end }); err != nil {
		return remainingKeys{}, err
	}

	// The listener is closed now, or it would take the reads below for a rival's.
	waiters.Close()
	if waiters.HeardAt() == 0 || s.r.workLog.size() != logged {
		return remainingKeys{}, nil
	}

	for _, k := range s.r.keys.ReadAgain(ctx, keys) {
		earlier := keys[slices.IndexFunc(keys, k.IsSameKey)]
		switch {
		case !k.HasTTL():
			left.persistent = append(left.persistent, k)
			left.hasTime = left.hasTime || s.r.mayStoreTime(ctx, k)
		case earlier.HasTTL() && k.Expires > earlier.Expires+length/2:
			// The expiry is only an estimate from PTTL, so a small shift of it does not count as a renewal.
			left.renewed = append(left.renewed, k)
		default:
			left.expiring = append(left.expiring, k)
		}
	}
	return left, nil
}

// freeLock deletes keys, and tells whether a rival has then acquired the lock. It ends the clients, since the test itself
// has now broken the lock.
func (s *scenarioPlay) freeLock(ctx context.Context, keys lockkeys.Keys) (isAcquired bool, _ error) {
	s.readLog()
	if s.hasRival() { // it did not need the deletion
		return false, nil
	}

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
	_ = s.awaitAsking(ctx, waiters, keys, func() bool { return s.hasRival() || s.now() > end })

	s.r.clients.killAll()
	s.readLog()
	return s.hasRival(), nil
}

// mayStoreTime reports whether a key holds a time of day, or whether that cannot be seen.
func (r *run) mayStoreTime(ctx context.Context, k lockkeys.Key) bool {
	var content string
	err := r.testbed.WithDatabase(ctx, k.Member, k.DB, func(c *redis.Client) error {
		read, isKnown := map[string][]any{
			"string": {"GET", k.Name}, "hash": {"HGETALL", k.Name}, "list": {"LRANGE", k.Name, 0, -1},
			"set": {"SMEMBERS", k.Name}, "zset": {"ZRANGE", k.Name, 0, -1, "WITHSCORES"},
		}[c.Type(ctx, k.Name).Val()]
		if !isKnown {
			return errors.ErrUnsupported
		}
		value, err := c.Do(ctx, read...).Result()
		content = fmt.Sprint(value)
		return err
	})
	return err != nil || mayBeTime(content, time.Now())
}

var tenDigitsOrMore = regexp.MustCompile(`\d{10,}`)

// mayBeTime reports whether a value has a date or a Unix time, in any unit, that is within two days of now. A binary
// value may have one, too.
func mayBeTime(value string, now time.Time) bool {
	const near = 48 * time.Hour
	if !diag.IsText(value) {
		return true
	}

	for offset := -near; offset <= near; offset += 24 * time.Hour {
		if strings.Contains(value, now.Add(offset).Format(time.DateOnly)) {
			return true
		}
	}

	// A score is printed as 1.8e+09, and a token's digits may come right before a time.
	value = strings.NewReplacer(".", "", "e+", "000000000").Replace(value)
	for _, digits := range tenDigitsOrMore.FindAllString(value, -1) {
		for ; len(digits) >= 10; digits = digits[1:] {
			seconds, _ := strconv.ParseInt(digits[:10], 10, 64)
			if now.Sub(time.Unix(seconds, 0)).Abs() < near {
				return true
			}
		}
	}
	return false
}
