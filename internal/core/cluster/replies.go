package cluster

import (
	"cmp"
	"slices"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/locate"
)

// This file decides which replies of a lookup count. The replies of two Clusters are never merged, since the epochs of
// one mean nothing in the other.

// replies collects the answers of one lookup.
type replies struct {
	cluster *Cluster
	search  *locate.Search
	views   []*mergedView // one for each Cluster; only a client that has none yet takes several

	failed   []diag.Server
	timedOut bool // a member timed out, and might have replied with more time
}

// add records a member's reply or error.
func (r *replies) add(a hedge.Answer[string]) {
	// A late member was first recorded with a timeout, which this answer replaces.
	r.failed = slices.DeleteFunc(r.failed, func(late diag.Server) bool { return late.Addr == a.Addr })

	err := a.Err
	if err == nil {
		err = r.learn(a.Addr, a.Value)
	}
	if err != nil {
		r.timedOut = r.timedOut || diag.IsTimeout(err)
		r.failed = append(r.failed, diag.Server{Addr: a.Addr, Err: diag.Explain(diag.ClusterRefusal(err))})
	}
}

// learn adds the reply of the server at addr to the view of its Cluster, or returns why the reply does not count.
func (r *replies) learn(addr, text string) error {
	members := membersIn(text)
	r.search.Record(addr, members)
	switch {
	case r.search.LeadsAway(addr):
		return errOtherCluster
	case len(members) == 0:
		formatErr := new(mergedView).learn(addr, text)
		return cmp.Or(formatErr, errNoSlots)
	}

	for _, v := range r.views {
		if !r.search.IsFirst() || members.Overlaps(v.members()) { //mutant:ClustersMerged true
			return v.learn(addr, text)
		}
	}

	// Only the user's addresses may lead a client to its Cluster.
	if r.search.IsFirst() && !slices.Contains(r.cluster.Addrs, addr) {
		return errOtherCluster
	}
	v := &mergedView{useHostnames: r.cluster.NeedsHostnames()}
	r.views = append(r.views, v)
	return v.learn(addr, text)
}

// view returns the view of the Cluster to which most configured addresses have led so far, or an empty one.
func (r *replies) view() *mergedView {
	if len(r.views) == 0 {
		return new(mergedView)
	}
	return slices.MaxFunc(r.views, func(a, b *mergedView) int { return r.countConfigured(a) - r.countConfigured(b) })
}

// countConfigured returns how many of the replies in v are from configured addresses.
func (r *replies) countConfigured(v *mergedView) (n int) {
	for _, addr := range r.cluster.Addrs {
		if slices.ContainsFunc(v.answered, func(a answer) bool { return a.askedAt == addr }) {
			n++
		}
	}
	return n
}
