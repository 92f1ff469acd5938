package backend

import (
	"strconv"
	"strings"
	"time"
)

// This file is the queue of a lock, in which every kind of waiter stands.
//
// The sorted set at QueueKey has the entries by number, and the one at EndsKey has the ms of TIME until which each
// entry lives. An entry that is not in both, or whose time is up, is none. EndsKey has further members, which expire in
// the same way: the entries' notes, and the two members of a pause. The first entry has the turn. A reader's entry has
// the turn if only readers' entries stand before it.
//
// To wake an entry is to publish [WakeUp] and the entry on the channel that the entry begins with, up to its first dot.
// If the first entry is a reader's, all readers' entries with the turn are woken together, except as Leave says.
//
//   - Register (register.lua) writes the entry Who with Number, which replaces an earlier number, and its Note in the
//     place of LastNote. Both live for Lease. With Number 0 it writes neither. With Highest it raises the counter at
//     CounterKey to that, for at least twice the Lease. Code OK; Reply.QueuePosition, and in Reply.Seen what stands at Key. It never
//     sets a lock. If Who was first and is no longer, the turn passes on as with Leave.
//   - Leave (leave.lua) removes the entry Who and its LastNote: OK. A reservation for Who passes to the first entry, with
//     the time that the reservation has left, and no longer than that entry lives; without entries it is deleted, and an
//     older client's waiter is woken. If Who was first or had the reservation, the first entry is woken, provided that the
//     lock is free or reserved, or held by readers and the entry is a reader's. A reader that was first wakes only the new
//     first entry, so readers behind a writer that gave up wake each other in turn. A free lock is not reserved.
//   - Acquire with InTurn is Held, with Reply.Queued, unless the caller has the turn at all its locks. A caller has the
//     turn if the queue is empty, or Who has it and stands there with Number or a later one. A reader without an entry
//     has it if only readers queue. During a pause nobody has the turn at a lock where nothing stands. For a caller with
//     the turn a reserved lock is free. A lock that is Token's already needs no turn. Where a holder or a claim is in the
//     way the refusal is not Queued. Fresh and Known count for nothing, and a Queued reply has neither Time nor Seen.
//   - Release with a WakeKey reserves a lock that is free then for the first entry, and wakes that: the lock becomes
//     [Reserved] and the entry, for as long as the entry lives. It ends a pause. Without entries it wakes an older
//     client's waiter, from the list at WakeKey. The last reader reserves nothing for a reader: it wakes both.
//   - Yield (yield.lua) begins a pause of TTL, in which the lock is left to callers that are not in the queue: OK. The
//     Release of Token keeps that pause: it reserves nothing, and wakes an older client's waiter and the first entry.
//     With a Channel nothing happens if the first entry begins with another channel, unless its number is above the
//     counter at CounterKey: then it neither asks nor is fair.
//   - Notify (notify.lua) wakes the first Count entries: OK.

// Queue is the part of a call that is about the queue of a lock.
type Queue struct {
	QueueKey, EndsKey, CounterKey string

	InTurn                   bool          // Acquire
	Who                      string        // see [Entry]
	Number                   int64         // about the µs of TIME at which the waiter came; 0 = no entry
	Highest                  int64         // Register: 0 = the counter is left alone
	Lease                    time.Duration // Register: whole milliseconds
	EntryInfo, LastEntryInfo string        // whole members, see [EntryInfo.Member]; "" = none
	Count                    int           // Register: up to which QueuePosition.Ahead counts, at least 1; Notify
}

// QueuePosition is what a Register says of the queue, after its writes.
type QueuePosition struct {
	Offer   int64 // the number of a waiter that came now: the largest of TIME, the counter + 1 and the last entry's + 1
	Counter int64 // 0 for none
	Length  int   // of the queue
	// Ahead is how many entries stand before Who, or in the queue if Who does not, up to Queue.Count. For a reader it
	// is 0 with the turn, and else 1, also while an older client's writer has its claim at ClaimKey; while a writer holds
	// the lock, a reader goes by the first entry alone. During a pause it is at least 1 where nothing stands at the lock.
	Ahead       int
	Wait        time.Duration // with Ahead > 0: until that pause, or else the first entry, has expired; 0 = unknown
	LegacySince int64         // since which µs of TIME an older client's waiter is in the list at WakeKey; 0 for none
}

// KeyState is what stands at a lock.
type KeyState struct {
	Index int           // of the lock among [Call.Names]
	Type  string        // as TYPE says it, or [Readers]
	TTL   time.Duration // as in the reply to a Probe
	Token string        // of a string: its first 256 bytes
	Label string        // of a string, where the call has a LabelKey
}

// IsReservation reports whether the lock is kept for a waiter.
func (s *KeyState) IsReservation() bool { return strings.HasPrefix(s.Token, Reserved) }

// Readers is the Type of a lock that readers hold.
const Readers = "shared"

// Waiter is an entry of a queue, or of an older client's list.
type Waiter struct {
	Who    string
	Number int64
}

// Reserved begins the value of a lock that is nobody's, but kept for a waiter.
const Reserved = "reserved:"

// WakeUp begins the message that wakes an entry. Older clients' waiters are woken by "0" and the lock's key.
const WakeUp = "2"

// Role is the letter that ends an entry. The entries of older clients are all fair, and have a label instead.
type Role byte

// The roles.
const (
	RoleFair   Role = 'f'
	RoleReader Role = 'r' // the scripts know this one
	RoleOther  Role = 'w'
)

// Entry returns the entry of the n-th line of the process that listens on channel.
func Entry(channel string, n uint64, role Role) string {
	return channel + "." + strconv.FormatUint(n, 10) + string(role)
}

// EntryInfo is what an entry shows to operators.
type EntryInfo struct {
	Who     string
	Since   time.Time // when the first of its callers came, by their clock
	Callers int
	Label   string // of the first caller
}

// Member returns the note as it stands at EndsKey: the entry, a line feed, and the other fields with spaces between.
func (n EntryInfo) Member() string {
	return n.Who + "\n" + strconv.FormatInt(n.Since.UnixMilli(), 10) + " " + strconv.Itoa(n.Callers) + " " + n.Label
}

// ParseEntryInfo reads what [EntryInfo.Member] wrote.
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
