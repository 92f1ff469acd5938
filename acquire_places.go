package redlock

import (
	"cmp"
	"slices"

	"github.com/redlock-go/redlock/internal/core/cluster"
)

// This file finds where on a Cluster the keys of a call are. A script reaches only one bucket, so a call whose keys are
// in several makes its attempts in parts (acquire_attempt_parts.go).

// place is the keys of a call that share one bucket on every vote.
type place struct {
	names []string

	// bucket is "" for the locks' own keys, which every caller takes. Otherwise it is that of WithBucket, and the keys are
	// copies: a client of 0.8 with that option takes no others.
	bucket string

	// overlaps has the nodes on which both places happen to be one, so that the copies are the own keys.
	overlaps []int
}

// places returns the places of the call's keys, own keys before copies, and in an order on which all callers agree. It
// returns nil if the own keys have one place and need no copy.
func (r *request) places() []place {
	nodes := r.l.nodes
	mayBeApart := r.kind == kindMulti || r.opts.bucket != ""
	if !mayBeApart || len(nodes.Owners) == 0 {
		return nil
	}

	// Each bucket has a range of shares, so the sort also brings the names of one place together.
	keyOf := func(name string) string { return nodes.Prefix + name }
	byShare := func(a, b string) int { return cmp.Compare(cluster.Share(keyOf(a)), cluster.Share(keyOf(b))) }
	var all []place
	for _, name := range slices.SortedStableFunc(slices.Values(r.lockNames()), byShare) {
		last := len(all) - 1
		if last >= 0 && len(nodes.SameSites(keyOf(all[last].names[0]), keyOf(name))) == len(nodes.Voters) {
			all[last].names = append(all[last].names, name)
			continue
		}
		all = append(all, place{names: []string{name}})
	}

	// Each place gets a copy of its own. With one for all, a node could have only some keys in common with the own ones.
	//mutant:NoCopy if r.kind != kindMulti { return nil }
	for _, own := range all {
		name := own.names[0]
		for _, bucket := range nodes.Places(name, r.opts.bucket)[1:] {
			all = append(all, place{names: own.names, bucket: bucket, overlaps: nodes.SameSites(keyOf(name), bucket)})
		}
	}

	if len(all) == 1 {
		return nil
	}
	return all
}
