package marker

import (
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/scripts"
)

// This file calls record.lua, which reads a marker and a job's history, and writes them for the lock's holder.

var recordScript = scripts.Load("record")

// RecordKeys are the keys of a lock and of its records.
type RecordKeys struct {
	Lock, Marker string

	// These are "" unless the lock is a job's. Without an Index, the records have a TTL.
	History, MarkerCopy, Index string
}

// KeysOf returns the RecordKeys of a lock. prefix is that of the clients, and markerPrefix the kind of record: those of
// a job have [backend.RunPrefix].
func KeysOf(prefix, name, markerPrefix string) RecordKeys {
	key := prefix + name
	keys := RecordKeys{Lock: key, Marker: markerPrefix + key}
	if markerPrefix == backend.RunPrefix {
		keys.History = backend.HistoryPrefix + key
		keys.MarkerCopy = backend.RunCopyPrefix + key
		keys.Index = backend.JobsPrefix + prefix
	}
	return keys
}

// RecordWrite holds the values that a call writes, and those that its caller has seen.
type RecordWrite struct {
	Marker     string // "" deletes the marker. An equal marker keeps its expiry
	MarkerTTL  time.Duration
	History    string // "" leaves the history as it is
	HistoryTTL time.Duration

	Seen []string // the markers and history stamps that may be replaced
}

// Recorded holds a node's records as they were before a call. An absent key yields "".
type Recorded struct {
	Time       int64  // the node's TIME in µs
	Holder     string // the lock's token; "(readers)" for a key of another type
	Marker     string
	MarkerLeft time.Duration // the marker's PTTL
	History    string
}

// Call returns the call that reads the records. Unless w is nil it also replaces them, provided that token holds the
// lock and w.Seen has the node's values. With an empty token the write needs no lock. That is for copying values from
// other nodes, and for deleting crash markers that have been handled.
//
// The Code is OK if it wrote, Other if the node has a value that was not seen, and Gone in any other case.
func (k RecordKeys) Call(routingKey, token string, w *RecordWrite) backend.Call {
	// With Checked, the answer of a node that may not vote has an error beside its records.
	e := backend.Evaluation{Script: recordScript, Keys: []string{k.Lock, k.Marker}, Checked: true, Outcome: recordOutcome}
	if k.History != "" {
		e.Keys = append(e.Keys, k.History)
	}
	if k.Index != "" {
		e.Keys = append(e.Keys, k.MarkerCopy, k.Index)
	}
	if w != nil {
		e.Args = append([]string{token, w.Marker, backend.Millis(w.MarkerTTL), w.History, backend.Millis(w.HistoryTTL)}, w.Seen...)
	}
	return e.Call(routingKey)
}

// undoCall is Call for a w that takes back what the holder of token has written. On a node whose records name token,
// the call works even after the lock has expired. It is safe at any later time, because w has not seen what a later
// lease writes.
func (k RecordKeys) undoCall(routingKey, token string, w *RecordWrite) backend.Call {
	c := k.Call(routingKey, "undo "+token, w)
	c.Eval.Undoes = token + " record " + HistoryStamp(w.History)
	return c
}

// recordOutcome returns the Code of a reply of record.lua, or None if the reply has another shape.
func recordOutcome(v backend.Value) backend.Code {
	if !v.IsListOf(backend.Integer, backend.Integer, backend.Text, backend.Text, backend.Integer, backend.Text) {
		return backend.None
	}
	return v.List[0].Pick(backend.Gone, backend.OK, backend.Other)
}

// RecordedIn returns the records in the reply to a [RecordKeys.Call], or nil if it has none.
func RecordedIn(r *backend.Reply) *Recorded {
	if r == nil || recordOutcome(r.Result) == backend.None {
		return nil
	}
	v := r.Result.List
	return &Recorded{Time: v[1].Integer, Holder: v[2].Text, Marker: v[3].Text, MarkerLeft: backend.PTTL(v[4].Integer), History: v[5].Text}
}

// HistoryStamp returns the first word of a history, which identifies that history.
func HistoryStamp(history string) string {
	stamp, _, _ := strings.Cut(history, " ")
	return stamp
}
