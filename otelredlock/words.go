package otelredlock

import (
	"context"
	"errors"
	"strings"
	"unicode"

	"github.com/redlock-go/redlock"
)

// Package promredlock has a copy of these attribute values, and TestPromredlockHasTheSameSeries checks that they match. A
// shared internal package would tie this module to one version of the library.

// cancelled is the outcome of a call that its context has ended.
const cancelled = "cancelled"

// outcome returns the attribute value for err, or good if err is nil.
func outcome(err error, good string) string {
	if err == nil {
		return good
	}

	// The first match counts, since an error may match several rules.
	for _, rule := range [...]struct {
		is   error
		word string
	}{
		{redlock.ErrQueueFull, "queue_full"}, // which is ErrHeld, too
		{redlock.ErrClosed, "closed"},
		{context.Canceled, cancelled}, // beside the last verdict
		{context.DeadlineExceeded, cancelled},
		{redlock.ErrLost, "lost"},
		{redlock.ErrHeld, "held"},
		{redlock.ErrDone, "held"}, // another caller had the run of this period or tick
		{redlock.ErrNoQuorum, "no_quorum"},
		{redlock.ErrConfig, "config"},
	} {
		if errors.Is(err, rule.is) {
			return rule.word
		}
	}
	return "other"
}

// obstacle returns the attribute value for what a cancelled acquire was waiting for.
func obstacle(err error) string {
	switch {
	case errors.Is(err, redlock.ErrHeld):
		return "held"
	case errors.Is(err, redlock.ErrNoQuorum):
		return "no_quorum"
	}
	return "no_answer" // the context ended before the nodes had given any verdict
}

// reason is why a lease was lost.
func reason(err *redlock.LostError) string {
	if err == nil {
		return "other"
	}
	switch err.Reason {
	case redlock.LostExpired:
		return "expired"
	case redlock.LostTaken:
		return "taken"
	case redlock.LostBroken:
		return "broken"
	case redlock.LostNoQuorum:
		return "no_quorum"
	case redlock.LostMaxHold:
		return "max_hold"
	case redlock.LostClosed:
		return "closed"
	}
	return "other"
}

// isFailure reports whether an acquire failed. A lock that another caller holds, however the wait for it ended, and a job
// that had its run are the lock at work: every replica but one gets these answers. Nor does a wait fail that a
// shutdown ends, as it does for each follower of an election.
func isFailure(err error) bool {
	held := errors.Is(err, redlock.ErrHeld) && !errors.Is(err, redlock.ErrQueueFull)
	expected := held || errors.Is(err, redlock.ErrDone) || errors.Is(err, redlock.ErrClosed)
	return err != nil && !expected
}

// valid makes UTF-8 of an attribute's value. OTLP is protobuf, whose strings may have no other bytes.
func valid(value string) string { return strings.ToValidUTF8(value, "?") }

// asText returns a lock's name or class with ? for invalid UTF-8 and control characters, which package redsync allows.
func asText(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return '?'
		}
		return r
	}, valid(name))
}
