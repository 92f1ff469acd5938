// Package metrics has what promredlock and otelredlock share: the values of their labels, and the readings of their
// gauges. Both report the same series, so one dashboard fits both. The package imports neither library of metrics.
package metrics

import (
	"context"
	"errors"
	"strings"
	"unicode"

	"github.com/redlock-go/redlock"
)

// Cancelled is the outcome of a call that its context has ended.
const Cancelled = "cancelled"

// Outcome returns the label value for err, or good if err is nil.
func Outcome(err error, good string) string {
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
		{context.Canceled, Cancelled}, // beside the last verdict
		{context.DeadlineExceeded, Cancelled},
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

// Obstacle returns the label value for what a cancelled acquire was waiting for.
func Obstacle(err error) string {
	switch {
	case errors.Is(err, redlock.ErrHeld):
		return "held"
	case errors.Is(err, redlock.ErrNoQuorum):
		return "no_quorum"
	}
	return "no_answer" // the context ended before the nodes had given any verdict
}

// reasons are the words for why a lease was lost.
var reasons = map[redlock.LostReason]string{
	redlock.LostExpired: "expired", redlock.LostTaken: "taken", redlock.LostBroken: "broken",
	redlock.LostNoQuorum: "no_quorum", redlock.LostMaxHold: "max_hold", redlock.LostClosed: "closed",
}

// Reason returns the label value for why a lease was lost.
func Reason(err *redlock.LostError) string {
	if err != nil && reasons[err.Reason] != "" {
		return reasons[err.Reason]
	}
	return "other"
}

// Valid makes UTF-8 of a label's value. client_golang panics at other bytes, and the strings of OTLP may have none.
func Valid(value string) string { return strings.ToValidUTF8(value, "?") }

// AsText returns a lock's name or class with ? for invalid UTF-8 and control characters, which package redsync allows.
func AsText(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return '?'
		}
		return r
	}, Valid(name))
}

// First returns the name that a lease counts under.
func First(names []string) string {
	if len(names) == 0 {
		return ""
	}
	return names[0]
}
