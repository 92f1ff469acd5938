package cluster

import (
	"context"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file picks one master to stand for a vote, whose buckets may be on several. Locker.Check reads the settings of
// that server, and waiters subscribe there.

// MasterDialer returns a dialer for the master of the vote's first bucket. For a fake Cluster it returns v.
func (v *PlacedVote) MasterDialer() (backend.Dialer, error) {
	w, ok := v.Cluster.Wire.(*Redis)
	if !ok {
		return v, nil
	}

	o := v.Owners
	addr, err := v.masterAddr(o.ctx)
	if err != nil {
		return nil, err
	}
	return w.dialer(o.ctx, addr, o.timeout)
}

// masterAddr returns the address that leads to the master of the vote's first bucket.
func (v *PlacedVote) masterAddr(ctx context.Context) (string, error) {
	first, _ := bucketsOf(v.Index, v.Cluster.Votes)
	owner, err := v.Owners.Owner(first)
	if err != nil {
		return "", err
	}
	return v.Owners.reachableAddr(ctx, owner)
}
