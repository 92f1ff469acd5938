package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file explains to the user why a lookup has failed, and what to do. It decides no lookup.

// announceSettings names the settings for a member's address. The IP address also redirects the Cluster's own traffic.
const announceSettings = "(cluster-announce-hostname, or cluster-announce-ip if the members can use that address too)"

// noMajorityError returns an error that says why the lookup has failed, and what to do.
func (r *replies) noMajorityError() error {
	v := r.view()
	what, do := diag.Causes(r.failed)
	if what != "" {
		what = " (" + what + ")"
	}

	var text string
	switch {
	case len(v.answered) > 0:
		masters, answered := v.countMasters()
		text = fmt.Sprintf("%d of the Cluster's %d masters answered, and a majority is needed to confirm the owner of a slot", answered, masters)
		_, do = diag.Causes(r.failuresOf(diag.ErrConfig, errOtherCluster)) // such as a certificate that lacks the announced IP address
		do = cmp.Or(do, "start the others, or let them announce addresses that clients reach "+announceSettings)
	case len(r.failuresOf(errNoSlots)) > 0:
		text = "the Cluster has no slots yet"
		if len(r.failuresOf(errNoSlots)) == len(r.failed) {
			what = "" // it would only repeat the text
		}
		do = "join its nodes with redis-cli --cluster create, or give those of another Cluster"
	case len(r.failuresOf(diag.ErrConfig)) > 0: // a wrong password is not an outage
		return diag.KindOfAll(r.failed).Wrong("Cluster", "", "has no node that accepts this client"+what+"; "+do)
	default:
		text = "no node of the Cluster answered"
		do = cmp.Or(do, "start them, or correct the addresses")
	}
	return diag.LookUp{Text: text + what, Do: do, Late: r.timedOut}
}

// failuresOf returns the failures that match one of the targets.
func (r *replies) failuresOf(targets ...error) (found []diag.Server) {
	for _, s := range r.failed {
		if slices.ContainsFunc(targets, func(target error) bool { return errors.Is(s.Err, target) }) {
			found = append(found, s)
		}
	}
	return found
}

// explainClusterNodes adds to a NOPERM error why CLUSTER NODES is needed.
func explainClusterNodes(err error) error {
	if redis.HasErrorPrefix(err, "NOPERM") {
		return fmt.Errorf("%w (CLUSTER NODES is needed, to find the masters)", err)
	}
	return err
}
