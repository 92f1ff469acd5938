package backend

import (
	"strings"
	"time"
)

// This file specifies the Record call (record.lua). It reads the marker at MarkerKey and, with a RecordKey, a job's
// history. Reply.Record has their values before the call, and Reply.Time is the node's TIME.
//
// With a Write it replaces both, provided that the lock is Token and the caller has seen the node's current values. It
// returns OK if it wrote, Other if the node has a value that the caller has not seen, and Gone if there is no Write or
// the lock is not Token. An empty Token skips the check of the lock, and is used to copy values from other nodes.

// RecordWrite holds the values that a Record call writes, and those that its caller has seen.
type RecordWrite struct {
	Marker     string // "" deletes the marker. An equal marker keeps its expiry
	MarkerTTL  time.Duration
	History    string // "" leaves the history as it is
	HistoryTTL time.Duration

	Seen []string // the markers and history stamps that may be replaced
}

// Recorded holds the values that a Record call read. An absent key yields "".
type Recorded struct {
	Holder     string // the lock's token; "(readers)" for a key of another type
	Marker     string
	MarkerLeft time.Duration // the marker's PTTL
	History    string
}

// HistoryStamp returns the first word of a history, which identifies that history.
func HistoryStamp(history string) string {
	stamp, _, _ := strings.Cut(history, " ")
	return stamp
}
