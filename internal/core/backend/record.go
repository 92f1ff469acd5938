package backend

import (
	"strings"
	"time"
)

// This file is the call Record (record.lua). It reads the marker at MarkerKey and, with a RecordKey, a job's history:
// Reply.Record has them as they were before the call, and Reply.Time the node's TIME.
//
// With a Write it replaces them, if the lock is Token and the node has nothing that the caller has not seen. The Code
// is OK if it wrote, Other if something unseen stands there, and Gone if there was no Write or the lock is not Token.
// An empty Token needs no lock: that is for a copy of what other nodes show.

// RecordWrite is what a Record writes, and what its caller has seen.
type RecordWrite struct {
	Marker     string // "" deletes the marker. An equal marker keeps its expiry
	MarkerTTL  time.Duration
	History    string // "" leaves the history as it is
	HistoryTTL time.Duration

	Seen []string // the markers, and the stamps of the histories, that may be replaced
}

// Recorded is what a node showed to a Record. A key that is absent gives "".
type Recorded struct {
	Holder     string // the lock's token; "(readers)" for a key of another type
	Marker     string
	MarkerLeft time.Duration // as PTTL says it
	History    string
}

// HistoryStamp returns the first word of a history, which tells it from any other.
func HistoryStamp(history string) string {
	stamp, _, _ := strings.Cut(history, " ")
	return stamp
}
