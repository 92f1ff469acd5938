package cluster

import (
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/redisconn"
)

// MasterDialer returns a dialer for the master of the vote's first bucket. For a fake Cluster it returns v.
func (v *PlacedVote) MasterDialer() (backend.Dialer, error) {
	w, ok := v.Cluster.Wire.(*Redis)
	if !ok {
		return v, nil
	}
	first, _ := bucketsOf(v.Index, v.Cluster.Votes)
	owner, err := v.Owners.Owner(first)
	opt := w.Options
	opt.Addr = owner.Addr
	return redisconn.New(&opt).Behind(&w.gate), err
}
