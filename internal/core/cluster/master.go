package cluster

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file picks one master to stand for a vote, whose buckets may be on several. Locker.Check reads the settings of
// that server, and waiters subscribe there.

// PlacedVote is a Vote together with one Locker's Owners, through which it finds a master. Callers that wait for a lock
// subscribe there, to be woken when it is released.
type PlacedVote struct {
	*Vote
	Owners *Owners
}

// Listen subscribes to a channel on the master of the vote's first bucket. Other buckets may be on other masters, but a
// Cluster forwards published messages to all its members.
func (v *PlacedVote) Listen(ctx context.Context, channel string, timeout time.Duration) (backend.Subscription, error) {
	addr, err := v.masterAddr(ctx)
	if err != nil {
		return nil, err
	}
	return v.Cluster.Wire.Listen(ctx, addr, channel, timeout)
}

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

// KeyOnMaster returns a key as the vote's first bucket has it, and so the server of MasterDialer.
func (v *PlacedVote) KeyOnMaster(key string) string {
	first, _ := bucketsOf(v.Index, v.Cluster.Votes)
	return BucketTags()[first] + key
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
