package redlock

import (
	"fmt"
	"time"
)

// This file defines how each kind of call treats each LockOption; see optionTable. Users find the exceptions under
// "Calls and options" in docs/reference.md. The top of options.go lists the steps for adding an option.

// optionSet has a bit for each row of optionTable.
type optionSet uint32

const (
	optTTL optionSet = 1 << iota
	optRenewal
	optLabel
	optBucket
	optFencing
	optMaxHold
	optMinHold
	optWait
	optBackoff
	optFair
	optAsking
	optReentry
	optCrashPause
	optPeriod
	optTick
	optRerun
	optQuorumWait
	optHolderWait
	optStandby
)

// callKind is a column of optionTable. Acquire and Do have none, since every option applies to them.
type callKind uint8

const (
	callTry    callKind = iota // any call that does not wait, in addition to its own column; applies or warned only
	callNested                 // a reentrant call, under a lease of the same lock
	callAll                    // AcquireAll with several names
	callShared
	callPermit // an acquire of a Semaphore
	callRedeem
	callKinds
)

// callNames are the names of the callKinds in errors and warnings.
var callNames = [callKinds]string{"a call that does not wait", "a nested lease", "AcquireAll with several names", "AcquireShared", "a semaphore", "Redeem"}

// optionUse is a cell of optionTable: how one kind of call treats one option.
type optionUse uint8

const (
	applies optionUse = iota
	refused           // a ConfigError, even if the option is a default of the Locker
	skipped           // a ConfigError if passed to the call; ignored if it is a default of the Locker
	carried           // taken from the outer lease or the ticket; a ConfigError if it conflicts with that and is not the Locker's default
	warned            // ignored, with a warning if passed to the call
)

// optionTable defines how each kind of call treats each option. In messages, option names the With function and what
// names the setting. field may be empty only if all cells of its row are applies. An option about waiting counts as
// applies for a nested lease, which never has to wait.
var optionTable = [...]struct {
	bit          optionSet
	option, what string
	uses         [callKinds]optionUse // try, nested, all, shared, permit, Redeem
	field        optionField
}{
	{optTTL, "WithTTL", "TTL", uses{applies, warned, applies, applies, applies, applies}, fieldOf(func(s *lockSettings) *time.Duration { return &s.ttl })},
	{optRenewal, "WithRenewal or WithoutRenewal", "renewal", uses{applies, warned, applies, applies, applies, applies}, fieldOf(func(s *lockSettings) *bool { return &s.renew })},
	{optLabel, "WithLabel", "label", uses{applies, warned, applies, warned, applies, applies}, fieldOf(func(s *lockSettings) *string { return &s.label })},
	{optBucket, "WithBucket", "bucket", uses{applies, warned, applies, applies, applies, warned}, fieldOf(func(s *lockSettings) *string { return &s.bucket })},
	{optFencing, "WithFencing", "fencing", uses{applies, carried, applies, skipped, applies, applies}, fieldOf(func(s *lockSettings) *bool { return &s.fencing })},
	{optMaxHold, "WithMaxHold", "max hold", uses{applies, carried, applies, applies, applies, applies}, fieldOf(func(s *lockSettings) *time.Duration { return &s.maxHold })},
	{optMinHold, "WithMinHold", "min hold", uses{applies, carried, applies, applies, applies, applies}, fieldOf(func(s *lockSettings) *time.Duration { return &s.minHold })},
	{optWait, "WithWait", "wait", uses{warned, applies, applies, applies, applies, warned}, fieldOf(func(s *lockSettings) *time.Duration { return &s.wait })},
	{optHolderWait, "WithHolderWait", "holder wait", uses{warned, applies, applies, applies, applies, warned}, fieldOf(func(s *lockSettings) *holderWait { return &s.holderWait })},
	{optQuorumWait, "WithQuorumWait", "quorum wait", uses{applies, applies, applies, applies, applies, applies}, optionField{}},
	{optBackoff, "WithBackoff", "backoff", uses{applies, applies, applies, applies, applies, applies}, optionField{}},
	{optStandby, "WithStandby", "standby", uses{applies, applies, applies, applies, applies, applies}, optionField{}},
	{optFair, "WithFair", "fair", uses{applies, applies, refused, skipped, warned, warned}, fieldOf(func(s *lockSettings) *bool { return &s.fair })},
	{optAsking, "WithAsking", "asking", uses{applies, applies, applies, applies, applies, warned}, fieldOf(func(s *lockSettings) *bool { return &s.asking })},
	{optReentry, "WithReentry", "reentry", uses{applies, applies, warned, applies, applies, warned}, fieldOf(func(s *lockSettings) *bool { return &s.reentry })},
	{optCrashPause, "WithCrashPause", "crash pause", uses{applies, carried, refused, skipped, applies, carried}, fieldOf(func(s *lockSettings) *time.Duration { return &s.crashPause })},
	{optPeriod, "WithOncePer", "period", uses{applies, refused, refused, skipped, refused, carried}, fieldOf(func(s *lockSettings) *time.Duration { return &s.period })},
	{optTick, "WithTick or WithSchedule", "tick", uses{applies, refused, refused, skipped, refused, carried}, tickField},
	{optRerun, "WithRerun", "rerun", uses{applies, refused, refused, skipped, refused, skipped}, fieldOf(func(s *lockSettings) *bool { return &s.rerun })},
}

// whyRefused returns the reason why some calls refuse an option, for the error message.
func whyRefused(option optionSet) string {
	switch option {
	case optFencing:
		return "readers hold the lock together, so their tokens would have no order"
	case optFair:
		return "readers and multi-locks are queued per process, not per caller"
	}
	return "it depends on the previous holder of a single exclusive lock"
}

type uses = [callKinds]optionUse

// optionField compares and copies the setting of one option.
type optionField struct {
	equal func(a, b *lockSettings) bool
	set   func(to, from *lockSettings)
}

func fieldOf[T comparable](at func(*lockSettings) *T) optionField {
	return optionField{
		equal: func(a, b *lockSettings) bool { return *at(a) == *at(b) },
		set:   func(to, from *lockSettings) { *at(to) = *at(from) },
	}
}

// tickField compares schedules only by whether they are nil, since the type of a Schedule may not be comparable.
var tickField = optionField{
	equal: func(a, b *lockSettings) bool {
		return a.tick.Equal(b.tick) && (a.schedule == nil) == (b.schedule == nil)
	},
	set: func(to, from *lockSettings) {
		to.tick = from.tick
		to.schedule = from.schedule
	},
}

// noOptions is the origin that fitOptions gets for a call without an outer lease or a ticket.
var noOptions lockSettings

// fitOptions checks opts against the column kind of optionTable, and returns a ConfigError for a refused option. Any
// other option that does not apply is reset to its value in origin: the settings of the outer lease or the ticket, or
// noOptions.
func (l *Locker) fitOptions(kind callKind, opts, origin *lockSettings) error {
	for i := range optionTable {
		row := &optionTable[i]
		use := row.uses[kind]
		given := opts.given&row.bit != 0
		wouldSkipGiven := use == skipped && given

		switch {
		case use == applies || row.field.equal(opts, origin):
			continue
		case use == refused || wouldSkipGiven:
			return &ConfigError{row.what, "", fmt.Sprintf("is not for %s, since %s; leave %s out, or use Acquire", callNames[kind], whyRefused(row.bit), row.option)}
		case use == carried && given && !row.field.equal(opts, &l.settings.lock):
			return &ConfigError{row.what, "", fmt.Sprintf("can be chosen only when the lock is acquired, so %s cannot change it; leave it out, or give %s to the call that acquired the lock", callNames[kind], row.option)}
		case given:
			l.log.Warn(row.what+callNames[kind], "redlock: an option has no effect on this call; leave it out", "option", row.option, "call", callNames[kind])
		}

		row.field.set(opts, origin)
	}
	return nil
}
