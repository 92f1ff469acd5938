package backend

import "strings"

// This file specifies the ledger of cache mode, which is part of the stored format.
//
// The ledger is one sorted set without a TTL, so a server evicts it whole, and only under an allkeys-* policy. It has a
// copy of every key whose eviction would break a promise. lib/ledger.lua runs around the scripts: it puts such a key back
// before a script can find it absent, and records the script's changes afterwards. The members are:
//
//	member           score
//	entry            the entry's last ms, by the server's clock
//	"\n" + entry     LedgerScore of its key, by which a key's entries are found
//	"fence"          the high-water mark: the highest fencing counter that the server's clock has passed
//	""               minus the end of the quarantine in ms, or 0; a ledger without this member was lost
//	ms + "|" + seal  -1; ms is the most that can be left of that seal's quarantine (lib/bound.lua)
//
// An entry is a key, "\n", a letter and a value. With "l" the value is the holder's token, and with "r" that of one
// reader. With "v" it is a record's text. With "f" it is a fencing counter, until the server's clock in µs has passed
// that number. The high-water mark then stands in for it, so that fencing tokens still rise if the counter is evicted
// and the clock is set back.

// Kept says how the ledger keeps a key. The values are those that lib/ledger.lua takes.
type Kept string

// The ways to keep a key.
const (
	NotKept     Kept = ""  // its eviction breaks no promise
	KeptLock    Kept = "l" // an entry for each holder that is a client in cache mode
	KeptCounter Kept = "f"
	KeptRecord  Kept = "v" // an entry for as long as the key would last
)

// FitsLedger reports whether an entry can have a lock's name. A line feed would end the entry's key too early.
func FitsLedger(name string) bool { return !strings.Contains(name, "\n") }

// HowKept returns how the ledger keeps a key, which has no hash tag.
func HowKept(key string) Kept {
	// Cache mode refuses a name with a line feed, but a move to that mode reads the records that such a lock has left.
	// In a mark's key, a line feed belongs to the token and not to the name.
	if !FitsLedger(key) && !strings.HasPrefix(key, markPrefix) {
		return NotKept
	}

	if !strings.HasPrefix(key, OwnKeys) {
		return KeptLock
	}

	// All these prefixes have the same length.
	switch key[:min(len(key), len(FencePrefix))] {
	case FencePrefix:
		return KeptCounter
	case RunPrefix, HistoryPrefix, CrashPrefix, AskPrefix, markPrefix:
		return KeptRecord
	}
	return NotKept
}

// LedgerScore returns the score under which the entries of a key are found: -2^51 less 51 bits of its FNV-1a hash. A
// sorted set has that number exactly, and no other member's score is so low. The key has no hash tag.
func LedgerScore(key string) int64 {
	hash := uint64(14695981039346656037)
	for i := range len(key) {
		hash = (hash ^ uint64(key[i])) * 1099511628211
	}
	return -(1 << 51) - int64((hash^hash>>51)&(1<<51-1)) // #nosec G115 -- 51 bits
}
