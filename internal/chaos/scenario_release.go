package chaos

import (
	"context"
	"slices"

	"github.com/redlock-go/redlock/internal/chaos/lockkeys"
	"github.com/redlock-go/redlock/internal/chaos/sweep"
)

// This file watches a hold end without a fault, and applies the rule of progress if its release frees nothing.

// watchRelease returns when the target hold is over. A key that stays is a bug only if the servers have refused to delete it.
// Otherwise it may be kept on purpose, and gets a footnote.
func (s *scenarioPlay) watchRelease(ctx context.Context) error {
	keys := s.r.keys.Scan(ctx, s.target.Lock).OfLock(s.target.Lock, s.latestExpiry())
	if len(keys) == 0 {
		s.note = "no key of the lock could be read, so its release was not checked"
		return nil
	}

	// On the servers that the holder has not won, a waiter's keys come and go.
	if err := s.watchFor(ctx, s.ttl/10); err != nil {
		return err
	}
	keys = keys.Where(s.r.keys.ReadAgain(ctx, keys).Has)
	if len(keys) == 0 {
		return nil
	}

	isRefused := false
	keptAfter := 0 // the lines that the hold had when its keys were seen to outlast it
	err := s.await(ctx, func() bool {
		// A release follows the last line, so nothing needs reading while the holder logs.
		silence := s.now() - s.target.Last
		if silence < raceWindow || s.hasNext() {
			return s.hasNext() || s.isEndless()
		}

		// The requests are read after the keys, so that they include any acquire that has set a key anew.
		isKept := s.r.keys.AreUnchanged(ctx, keys)
		isRefused = isKept && s.hasRefusedRelease(keys)
		if isKept && silence > s.ttl/10 {
			keptAfter = s.target.Lines
		}
		return isRefused || silence > s.ttl
	})

	switch {
	case err != nil:
		return err
	case isRefused:
		return s.proveNeverFree(ctx, standstill{end: releaseRefused, after: keys})
	case keptAfter == s.target.Lines:
		s.note = "the lock's key outlasted its hold; unless that is on purpose, the release frees nothing"
	}
	return nil
}

// hasRefusedRelease reports whether the holder's release was refused on every server that has one of its keys.
func (s *scenarioPlay) hasRefusedRelease(keys lockkeys.Keys) bool {
	ofHolder := sweep.Recording{Lock: s.target.Lock, Keys: keys.Names(), First: s.target.First, Last: s.target.Last}
	var others []sweep.Request
	for client, recorder := range s.requests {
		if client == s.holder() {
			ofHolder.Requests = recorder.Requests()
		} else {
			others = append(others, recorder.Requests()...)
		}
	}

	return !slices.ContainsFunc(keys, func(k lockkeys.Key) bool { return !ofHolder.HasRefusedRelease(k.Member, others) })
}
