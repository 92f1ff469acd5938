package carry

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/marker"
)

// This file reads records from both lists, and writes them to the new one. A counter is read and written as a marker is.

// record is what the places show of one lock's record of one kind.
type record struct {
	name     string
	from, to []site // where the lock has its place
	asked    []site // those, and where else the record was found
	replies  []*backend.Reply
}

// repliesOf returns what some of the places have shown.
func (r *record) repliesOf(sites []site) (replies []*backend.Reply) {
	for _, at := range sites {
		replies = append(replies, r.replies[slices.Index(r.asked, at)])
	}
	return replies
}

// write is a conditional write of a record to one place.
type write struct {
	name string
	at   site
	*backend.RecordWrite
}

// writesOf returns the writes of w to those of the record's new places that need it, each over what that has shown.
func (r *record) writesOf(w backend.RecordWrite, needs func(*backend.Recorded) bool) (all []write) {
	for i, reply := range r.repliesOf(r.to) {
		if shown := reply.Record; needs(shown) {
			own := w
			own.Seen = []string{shown.Marker, backend.HistoryStamp(shown.History), backend.HistoryStamp(w.History)}
			all = append(all, write{r.name, r.to[i], &own})
		}
	}
	return all
}

// call returns the request that reads the record of a lock, and writes w unless that is nil.
func (k *kind) call(key string, w *backend.RecordWrite) backend.Call {
	c := backend.Call{Op: backend.Record, Key: key, MarkerKey: k.markerPrefix + key, Write: w}
	if k.historyPrefix != "" {
		c.RecordKey = k.historyPrefix + key
	}
	return c
}

// read hands every record of a kind to each.
func (mv *move) read(ctx context.Context, k *kind, each func(*record) error) error {
	for names := range slices.Chunk(slices.Sorted(maps.Keys(k.names)), k.batchSize) {
		records, err := mv.readBatch(ctx, k, names)
		if err != nil {
			return err
		}
		for _, r := range records {
			if err := each(r); err != nil {
				return err
			}
		}
	}
	return nil
}

// readSome reads the records of some names in one round.
func (mv *move) readBatch(ctx context.Context, k *kind, names []string) ([]*record, error) {
	records := make([]*record, len(names))
	var sites []site
	var keys []string
	for i, name := range names {
		r, s := &record{name: name}, k.names[name]
		r.from, r.to = mv.locate(name, s.found)
		r.to = appendNew(r.to, s.stale...)
		r.asked = appendNew(appendNew(slices.Clone(r.from), r.to...), s.found...)
		records[i], sites = r, append(sites, r.asked...)
		keys = append(keys, slices.Repeat([]string{mv.To.Prefix + name}, len(r.asked))...)
	}
	replies, err := ask(ctx, mv.To, sites, func(i int) backend.Call { return k.call(keys[i], nil) })
	if err != nil {
		return nil, err
	}
	for _, r := range records {
		r.replies, replies = replies[:len(r.asked)], replies[len(r.asked):]
	}
	return records, nil
}

// plan returns the writes that give the new list a record. isOpen says that the lock's holder may change it yet.
func (mv *move) plan(k *kind, r *record) (writes []write, isOpen bool, err error) {
	var w backend.RecordWrite
	switch old := r.repliesOf(r.from); k {
	case mv.counters:
		writes, err = mv.planCounter(r)
	case mv.jobs:
		w, isOpen = marker.MergeJob(mv.From, old, r.replies[len(old):])
		writes = r.writesOf(w, func(s *backend.Recorded) bool {
			return s.Marker != w.Marker || w.History != "" && s.History != w.History
		})
	default:
		w, isOpen = marker.MergeCrash(old)
		writes = r.writesOf(w, func(s *backend.Recorded) bool { return s.Marker != w.Marker && (s.Marker == "" || mv.Unused) })
	}
	return writes, isOpen, err
}

// mostConflicts bounds the rounds in which a record has changed between its read and its write. Only clients that are
// being refused, and holders that release, change one.
const maxConflicts = 20

var errChanging = errors.New("keeps changing while the nodes are closed; stop the clients that request this lock")

// copyAll gives the new list all records of a kind.
func (mv *move) copyAll(ctx context.Context, k *kind) error {
	names := slices.Sorted(maps.Keys(k.names))
	for conflicts := 0; len(names) > 0; {
		var changed, open []string
		for batch := range slices.Chunk(names, k.batchSize) {
			c, o, err := mv.copyBatch(ctx, k, batch)
			if err != nil {
				return err
			}
			changed, open = append(changed, c...), append(open, o...)
		}
		if len(open) > 0 {
			if err := mv.To.Sleep(ctx, mv.MaxTTL/50, nil); err != nil {
				return err
			}
		} else if conflicts++; conflicts > maxConflicts && len(changed) > 0 {
			return fmt.Errorf("redlock: the key %q %w", k.markerPrefix+mv.To.Prefix+changed[0], errChanging)
		}
		names = slices.Concat(changed, open)
	}
	return nil
}

// copySome copies the records of some names in two rounds. It returns the names whose record has changed between the
// two, and those that wait for their holder.
func (mv *move) copyBatch(ctx context.Context, k *kind, names []string) (changed, open []string, err error) {
	// A lease ends within a max TTL of the closing. Its last renewal, which did not count, keeps the key for another one.
	waits := clock.Read(mv.To.Clock).Mono-mv.began.Mono < 2*mv.MaxTTL
	records, err := mv.readBatch(ctx, k, names)
	if err != nil {
		return nil, nil, err
	}
	var writes []write
	var sites []site
	for _, r := range records {
		more, isOpen, err := mv.plan(k, r)
		switch {
		case err != nil:
			return nil, nil, err
		case len(more) > 0 && isOpen && waits:
			open = append(open, r.name)
		default:
			writes = append(writes, more...)
		}
	}
	for _, w := range writes {
		sites = append(sites, w.at)
	}
	replies, err := ask(ctx, mv.To, sites, func(i int) backend.Call { return k.call(mv.To.Prefix+writes[i].name, writes[i].RecordWrite) })
	for i, r := range replies {
		if r.Code != backend.OK && (k != mv.counters || counterOf(r.Record.Marker) < counterOf(writes[i].Marker)) {
			changed = append(changed, writes[i].name)
		}
	}
	return slices.Compact(changed), open, err
}
