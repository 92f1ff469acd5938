package backend

import (
	"strconv"
	"strings"
	"time"
)

// This file specifies the queue of a lock, which all kinds of waiters share. An entry stands for a line: callers in one
// process that wait for the same lock. A fair waiter (WithFair) is served in order, and an asking one (AskFor) has
// asked the holder to release.
//
// The sorted set at QueueKey has the entries scored by number. The one at EndsKey has them scored by expiry, in ms of
// TIME. An entry is live only if it is in both sets and has not expired. EndsKey has further members that expire in the
// same way: the entries' [EntryInfo], and the two members that represent a pause. The first entry has the turn. A
// reader's entry also has the turn if only readers precede it.
//
// An entry is woken by publishing [WakeUp] followed by the entry. The channel is the entry's text up to its first dot.
// If the first entry is a reader, all readers that have the turn are woken together, except as described for Leave.
//
//   - Register (register.lua) writes the entry Who with Number, replacing any earlier number, and replaces
//     LastEntryInfo with EntryInfo. Both expire after Lease. If Number is 0 it writes neither. With Highest it raises
//     the counter at CounterKey to that value, with a TTL of at least twice Lease. It returns OK, Reply.QueuePosition,
//     and the state of Key in Reply.Seen. It never acquires a lock. If Who is no longer first, the turn passes on as
//     for Leave.
//   - Leave (leave.lua) removes the entry Who and its LastEntryInfo, and returns OK. A reservation for Who passes to
//     the first entry with its remaining TTL, capped at that entry's expiry. If the queue is empty, the reservation is
//     deleted. If Who was first or had the reservation, the first entry is woken, provided that the lock is free or
//     reserved, or that readers hold it and the entry is a reader. A reader that was first wakes only the new first
//     entry, so readers behind a writer that gave up wake each other one by one. Leave does not reserve a free lock.
//   - Acquire with InTurn returns Held and sets Reply.Queued unless the caller has the turn at all its locks. A caller
//     has the turn if the queue is empty, or if Who has the turn and is stored with Number or a higher number. A reader
//     without an entry has the turn if only readers are queued. During a pause nobody has the turn at a lock whose key
//     is absent. A caller with the turn treats a reserved lock as free. A lock that is already Token needs no turn. If
//     a holder prevents the acquire, Queued is not set. A Queued reply has neither Time nor Seen.
//   - Release with a QueueKey wakes the first entry, and reserves the lock for it if the lock is then free: the value
//     becomes [Reserved] followed by the entry, until the entry expires. The Release also ends a pause.
//   - Yield (yield.lua) pauses the queue for TTL, which leaves the lock to callers outside the queue, and returns OK.
//     The Release of Token does not end that pause: it wakes the first entry, but reserves nothing. Yield does nothing
//     if the first entry belongs to another channel than Channel, unless its number is above the counter at
//     CounterKey, which shows that the entry is neither fair nor asking.
//   - Notify (notify.lua) wakes the first Count entries, and returns OK.

// Queue holds the fields of a [Call] that concern the lock's queue.
type Queue struct {
	QueueKey, EndsKey, CounterKey string

	InTurn                   bool          // Acquire: respect the queue
	Who                      string        // the caller's entry; see [Entry]
	Number                   int64         // roughly the waiter's arrival, in µs of TIME; 0 = no entry
	Highest                  int64         // Register: raise the counter to this value; 0 = leave it unchanged
	Lease                    time.Duration // Register: the entry's lifetime, whole milliseconds
	EntryInfo, LastEntryInfo string        // the new and the previous result of [EntryInfo.Member]; "" = none
	Count                    int           // Register: the cap on QueuePosition.Ahead, at least 1; Notify: how many to wake
}

// QueuePosition describes the queue after the writes of a Register.
type QueuePosition struct {
	Offer   int64 // the number for a new waiter: the largest of TIME, Counter + 1 and the last entry's number + 1
	Counter int64 // the value at CounterKey; 0 for none
	Length  int   // the number of entries
	// Ahead is the number of entries before Who, or of all entries if Who is not queued, capped at Queue.Count. For a
	// reader it is 0 if the reader has the turn, and 1 if not. While a writer holds the lock, only the first entry is
	// considered for a reader. During a pause Ahead is at least 1 if the lock's key is absent.
	Ahead int
	Wait  time.Duration // if Ahead > 0: the time until the pause, or else the first entry, expires; 0 = unknown
}

// KeyState describes the key of a lock that is not free.
type KeyState struct {
	Index int           // the lock's index, as for [Call.Lock]
	Type  string        // the result of TYPE, or [Readers]
	TTL   time.Duration // as in the reply to a ReadType
	Token string        // the first 256 bytes of the value, if it is a string
	Label string        // the label, if the value is a string and the call has a LabelKey

	Untimed bool // the TTL was not read, and is 0
}

// IsReservation reports whether the lock is reserved for a waiter.
func (s *KeyState) IsReservation() bool { return strings.HasPrefix(s.Token, Reserved) }

// Readers is the Type of a lock that readers hold.
const Readers = "shared"

// Waiter is an entry of a queue.
type Waiter struct {
	Who    string
	Number int64
}

// Reserved is the prefix of the value of a lock that has no holder but is reserved for a waiter.
const Reserved = "reserved:"

// WakeUp is the prefix of the message that wakes an entry.
const WakeUp = "2"

// Role is the last letter of an entry.
type Role byte

// The roles.
const (
	RoleFair   Role = 'f'
	RoleReader Role = 'r' // hard-coded in queue.lua
	RoleOther  Role = 'w'
)

// Entry returns the queue entry for the n-th line of waiters in the process that listens on channel.
func Entry(channel string, n uint64, role Role) string {
	return channel + "." + strconv.FormatUint(n, 10) + string(role)
}

// EntryInfo holds the details of an entry that are shown to operators.
type EntryInfo struct {
	Who     string
	Since   time.Time // when the entry's first caller arrived, by the client's clock
	Callers int
	Label   string // the first caller's label
}

// Member returns n as it is stored at EndsKey: the entry, a line feed, and the other fields separated by spaces.
func (n EntryInfo) Member() string {
	return n.Who + "\n" + strconv.FormatInt(n.Since.UnixMilli(), 10) + " " + strconv.Itoa(n.Callers) + " " + n.Label
}

// ParseEntryInfo parses the result of [EntryInfo.Member].
func ParseEntryInfo(member string) (n EntryInfo, ok bool) {
	who, rest, _ := strings.Cut(member, "\n")
	fields := strings.SplitN(rest, " ", 3)
	if len(fields) < 3 {
		return EntryInfo{}, false
	}

	since, badTime := strconv.ParseInt(fields[0], 10, 64)
	callers, badCount := strconv.ParseUint(fields[1], 10, 31)
	return EntryInfo{Who: who, Since: time.UnixMilli(since), Callers: int(callers), Label: fields[2]}, badTime == nil && badCount == nil
}
