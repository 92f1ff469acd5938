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

// This file reads records from both lists and writes them to the new one. Every kind of record has a main key, which
// record.lua calls the marker: a counter, a job's period, or a crash marker. Only a job also has a history.

// record holds the sites' replies for one lock and one kind of record.
type record struct {
	name     string
	from, to []site // the lock's sites on the old and the new list
	asked    []site // from, to, and any other site where the record was found; parallel to replies
	replies  []*backend.Reply
}

// repliesOf returns the replies of the given sites, which must be in r.asked.
func (r *record) repliesOf(sites []site) (replies []*backend.Reply) {
	for _, at := range sites {
		replies = append(replies, r.replies[slices.Index(r.asked, at)])
	}
	return replies
}

// write is a conditional write of a record to one site.
type write struct {
	name string
	at   site
	*marker.RecordWrite
}

// writesOf returns a write of w for each site in r.to whose record satisfies needs. Each write is conditional on the
// record that was read from its site.
func (r *record) writesOf(w marker.RecordWrite, needs func(*marker.Recorded) bool) (all []write) {
	for i, reply := range r.repliesOf(r.to) {
		if shown := marker.RecordedIn(reply); needs(shown) {
			own := w
			// The new history is accepted too, so that a write whose reply was lost succeeds when it is repeated.
			own.Seen = []string{shown.Marker, marker.HistoryStamp(shown.History), marker.HistoryStamp(w.History)}
			all = append(all, write{r.name, r.to[i], &own})
		}
	}
	return all
}

// call returns the call that reads the record of a lock, and also writes w if w is not nil.
func (k *kind) call(prefix, name string, w *marker.RecordWrite) backend.Call {
	return marker.KeysOf(prefix, name, k.markerPrefix).Call("", "", w) // routed by the lock's key; without a token the write needs no lock
}

// read calls each for every record of kind k, and stops at the first error.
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

// readBatch reads the records of the named locks in one round.
func (mv *move) readBatch(ctx context.Context, k *kind, names []string) ([]*record, error) {
	records := make([]*record, len(names))
	var sites []site
	var nameAt []string // parallel to sites
	for i, name := range names {
		r := &record{name: name}
		s := k.names[name]
		r.from, r.to = mv.locate(name, s.found)
		r.to = appendNew(r.to, s.stale...)
		r.asked = appendNew(appendNew(slices.Clone(r.from), r.to...), s.found...) // plan relies on r.from coming first

		records[i] = r
		sites = append(sites, r.asked...)
		nameAt = append(nameAt, slices.Repeat([]string{name}, len(r.asked))...)
	}

	replies, err := ask(ctx, mv.To, sites, func(i int) backend.Call { return k.call(mv.To.Prefix, nameAt[i], nil) })
	if err != nil {
		return nil, err
	}

	for _, r := range records {
		r.replies = replies[:len(r.asked)]
		replies = replies[len(r.asked):]
	}
	return records, nil
}

// plan returns the writes that copy r to the new list. isOpen reports that the lock's holder may still change the
// record.
func (mv *move) plan(k *kind, r *record) (writes []write, isOpen bool, err error) {
	var w marker.RecordWrite
	switch old := r.repliesOf(r.from); k {
	case mv.counters:
		writes, err = mv.planCounter(r)
	case mv.jobs:
		w, isOpen = marker.MergeJob(mv.From, old, r.replies[len(old):])
		writes = r.writesOf(w, func(s *marker.Recorded) bool {
			lacksHistory := w.History != "" && s.History != w.History
			return s.Marker != w.Marker || lacksHistory
		})
	default: // crash markers
		w, isOpen = marker.MergeCrash(old)
		writes = r.writesOf(w, func(s *marker.Recorded) bool {
			// If the new list may have granted locks, its own marker may be newer than the old list's.
			mayReplace := s.Marker == "" || mv.Unused
			return s.Marker != w.Marker && mayReplace
		})
	}
	return writes, isOpen, err
}

// maxConflicts limits the rounds in which a record changes between its read and its write. Only clients whose attempts
// are being refused, and holders that release, change a record at this point.
const maxConflicts = 20

var errChanging = errors.New("keeps changing while the nodes are closed; stop the clients that request this lock")

// copyAll copies all records of kind k to the new list.
func (mv *move) copyAll(ctx context.Context, k *kind) error {
	names := slices.Sorted(maps.Keys(k.names))
	for conflicts := 0; len(names) > 0; {
		var changed, open []string
		for batch := range slices.Chunk(names, k.batchSize) {
			c, o, err := mv.copyBatch(ctx, k, batch)
			if err != nil {
				return err
			}
			changed = append(changed, c...)
			open = append(open, o...)
		}

		// Waiting for holders has its own time limit in copyBatch, so those rounds do not count as conflicts. A
		// shorter pause would notice a release sooner, but cost more reads.
		if len(open) > 0 {
			if err := mv.To.Sleep(ctx, mv.MaxTTL/50, nil); err != nil {
				return err
			}
		} else {
			conflicts++
			if conflicts > maxConflicts && len(changed) > 0 {
				return fmt.Errorf("redlock: the key %q %w", k.markerPrefix+mv.To.Prefix+changed[0], errChanging)
			}
		}
		names = slices.Concat(changed, open)
	}
	return nil
}

// copyBatch copies the records of the named locks, in one round of reads and one of writes. It returns the names that
// must be tried again: those whose record changed between the two rounds, and those whose holder may still change it.
func (mv *move) copyBatch(ctx context.Context, k *kind, names []string) (changed, open []string, err error) {
	// A lease ends within one max TTL after the list is closed. Its last renewal, which did not count, keeps the key
	// for another max TTL.
	waits := clock.Read(mv.To.Clock).Mono-mv.began.Mono < 2*mv.MaxTTL

	records, err := mv.readBatch(ctx, k, names)
	if err != nil {
		return nil, nil, err
	}

	var writes []write
	var sites []site
	for _, r := range records {
		more, isOpen, err := mv.plan(k, r)

		// On the way into cache mode the read itself copies the record, to the ledger. A holder of the old mode does
		// not update that copy, so the record must be read again after its release.
		copies := len(more) > 0 || mv.StartsLedgers //mutant:OpenRecordKept len(more) > 0
		switch {
		case err != nil:
			return nil, nil, err
		case copies && isOpen && waits:
			open = append(open, r.name)
		default:
			writes = append(writes, more...)
		}
	}

	for _, w := range writes {
		sites = append(sites, w.at)
	}
	replies, err := ask(ctx, mv.To, sites, func(i int) backend.Call { return k.call(mv.To.Prefix, writes[i].name, writes[i].RecordWrite) })
	for i, r := range replies {
		if r.Code == backend.OK {
			continue
		}

		// A counter only has to reach the value, whoever raised it.
		highEnough := k == mv.counters && counterOf(marker.RecordedIn(r).Marker) >= counterOf(writes[i].Marker)
		if !highEnough {
			changed = append(changed, writes[i].name)
		}
	}
	return slices.Compact(changed), open, err
}
