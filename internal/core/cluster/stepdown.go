package cluster

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file asks an old owner whether it has given up a bucket, so that renewals may count on its successor.

// HasSteppedDown queries an old owner of the bucket directly, and reports whether it has given up the bucket. The voter asks
// after a change of owner: during the quarantine, a renewal counts only if no old owner can still grant the lock.
func (d *bucketDialer) HasSteppedDown(_ context.Context, old trust.OldMaster, _ time.Duration) bool {
	m := d.owners.retain(old.Addr)
	defer d.owners.release(m)

	view := m.fetchView()
	return view != nil && view.hasYielded(d.bucket, old.ID)
}

// hasYielded reports whether v holds only the reply of the member with the given ID, and that reply shows another owner
// of bucket k.
func (v *mergedView) hasYielded(k int, id string) bool {
	owner := v.Owners[k].ID
	return len(v.answered) == 1 && v.hasAnswered(id) && owner != "" && owner != id
}

// fetchView returns the owners according to this server alone, or nil if the query fails. It is for a replaced owner,
// to learn whether that knows that it has lost its buckets. Callers that wait share the next query.
func (m *member) fetchView() *mergedView {
	before := m.viewQueries.Load()
	m.viewSem <- struct{}{}
	defer func() { <-m.viewSem }()

	// The reply to a query that started before this call is not good enough: the server may have regained its buckets
	// since, and been replaced again without knowing it (hazard H12).
	isNewer := m.viewQueries.Load() > before
	if isNewer { //mutant:EarlyWord isNewer || m.view != nil
		return m.view
	}

	m.viewQueries.Add(1)
	m.view = new(mergedView)
	text, err := m.clusterNodes(hedge.Patient(m.owners.ctx))
	if err == nil {
		err = m.view.learn(m.addr, text)
	}
	if err != nil {
		m.view = nil
	}
	return m.view
}
