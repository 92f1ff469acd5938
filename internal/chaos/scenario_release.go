package chaos

import (
	"context"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/lockkeys"
	"github.com/redlock-go/redlock/internal/chaos/sweep"
)

// This file watches a hold end while no fault is on, and applies the rule of progress if its release frees nothing.

// watchRelease returns when the target hold is over. A key that stays is a bug only if the servers have refused to delete it.
// Otherwise it may be kept on purpose, and gets a footnote.
// The holder's acquire is among its requests since a time.
func (s *scenarioPlay) watchRelease(ctx context.Context, since time.Duration) error {
	keys := s.r.keys.Scan(ctx, s.target.Lock).OfLock(s.target.Lock, s.latestExpiry())
	if len(keys) == 0 {
		s.note = "no key of the lock could be read, so its release was not checked"
		return nil
	}

	keys, err := s.findLastingKeys(ctx, keys)
	if err != nil || len(keys) == 0 {
		return err
	}

	isRefused := false
	keptAfter := 0 // the lines that the hold had when its keys were seen to outlast it
	err = s.await(ctx, func() bool {
		// A release follows the last line, so nothing needs reading while the holder logs.
		silence := s.now() - s.target.Last
		if silence < raceWindow || s.hasNext() {
			return s.hasNext() || s.isEndless()
		}

		// The requests are read after the keys, so that they include any acquire that has set a key anew.
		isKept := s.r.keys.AreUnchanged(ctx, keys)
		isRefused = isKept && s.hasRefusedRelease(keys, since)
		if isKept && silence > s.ttl/10 {
			keptAfter = s.target.Lines
		}
		return isRefused || silence > s.ttl
	})

	switch {
	case err != nil:
		return err
	case isRefused:
		return s.deleteRefusedKeys(ctx, keys)
	case keptAfter == s.target.Lines:
		s.noteClue("the lock's key outlasted its hold; unless that is on purpose, the release frees nothing")
	}
	return nil
}

// findLastingKeys returns the keys that keep their values while the holder works, for up to a TTL. On the servers that the
// holder has not won, a waiter's keys come and go, and one whose release frees nothing stays for that long.
func (s *scenarioPlay) findLastingKeys(ctx context.Context, keys lockkeys.Keys) (lockkeys.Keys, error) {
	for end := s.latestExpiry(); s.now() < end; {
		read := s.r.keys.ReadAgain(ctx, keys)
		s.readLog()
		lines := s.target.Lines

		// The reading counts if two more lines prove that the hold was still on. Without them its release may be under way.
		next := s.now() + s.ttl/10
		isSilent := func() bool { return s.now() > s.target.Last+max(s.ttl/20, raceWindow) }
		if err := s.await(ctx, func() bool { return s.now() > next || isSilent() }); err != nil || s.target.Lines < lines+2 {
			return keys, err
		}
		keys = keys.Where(read.Has)
	}
	return keys, nil
}

// deleteRefusedKeys applies the rule of progress to keys that the servers have refused to release.
func (s *scenarioPlay) deleteRefusedKeys(ctx context.Context, keys lockkeys.Keys) error {
	s.readLog()
	if s.hasNext() { // the lock has come free without a change
		return nil
	}
	return s.deleteOverdueKeys(ctx, standstill{isReleaseRefused: true, after: keys}, 1-s.holder())
}

// hasRefusedRelease reports whether the holder's release was refused on every server that has one of its keys.
func (s *scenarioPlay) hasRefusedRelease(keys lockkeys.Keys, since time.Duration) bool {
	ofHolder := sweep.Recording{Lock: s.target.Lock, Keys: keys.Names(), First: s.target.First, Last: s.target.Last}
	var others []sweep.Request
	for client, recorder := range s.requests {
		// The holder's earlier requests are kept among the others, since they may have the text of a script.
		for _, request := range recorder.Requests() {
			if client == s.holder() && request.At >= since {
				ofHolder.Requests = append(ofHolder.Requests, request)
			} else {
				others = append(others, request)
			}
		}
	}

	return !slices.ContainsFunc(keys, func(k lockkeys.Key) bool { return !ofHolder.HasRefusedRelease(k.Member, others) })
}
