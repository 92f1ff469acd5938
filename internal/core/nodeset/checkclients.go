package nodeset

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/redisconn"
	"github.com/redlock-go/redlock/internal/core/sentinel"
)

// This file has the checks for clients that work correctly on their own but do not exclude each other, because they
// vote on different servers or lock in different databases.

// ListsRecent is how recently another list must have been in use for Check to report it. It is measured on the node's
// own clock, so the round trip does not matter.
const ListsRecent = 90 * time.Second

// checkLists reports clients that vote on other servers. A different list may also be our own from before a node was
// replaced. If the nodes do not show which it is, checkLists waits until that list is used again, or has been unused
// for longer than an active client takes to publish it. It does not wait if there already is a Problem, since the
// operator will check again after fixing that.
func (s *Set) checkLists(ctx context.Context, reports []Report, hellos []node.Answer) {
	ownUses := make([][]listUse, len(s.Voters)) // our own reads, which are not published; per node, by its clock
	for s.canListsDiffer() {
		own := s.identifyNodes(ctx)
		if own.refused != nil {
			reports[0].add(Info, "whether other clients vote on the same servers is not known: the user may not use "+s.Deployment.ListsKey, diag.RightsAdvice)
			return
		}
		undecided := false
		for _, i := range own.voters {
			at, all := own.replies[i].Time/1000, parseListUses(&own.replies[i])
			ownUses[i] = append(ownUses[i], listUse{nodeList: own.nodeList, since: at})
			if other, lacks := own.findConflict(all, own.inUseSince(slices.Concat(ownUses[i], all), at), at, ListsRecent); len(lacks) > 0 {
				ago := clock.Of(at-other.last, time.Millisecond).Round(time.Second)
				instead := strings.Trim(fmt.Sprintf("%q", own.extraNames(&other.nodeList)), "[]")
				what := fmt.Sprintf("another client, %v ago, did not vote on it but on %s: both clients may hold the same lock", ago, instead)
				for _, k := range lacks {
					reports[own.voters[k]].add(Problem, what, oneListAdvice)
				}
				return
			}
			_, lacks := own.findConflict(all, upSince(at, own.voters, hellos), at, max(ListsEvery, s.MaxTTL/3)+listsWindow)
			undecided = undecided || len(lacks) > 0
		}
		if !undecided || !allOK(reports) {
			for i := range reports {
				if reports[i].OK && !slices.Contains(own.voters, i) && s.Deployment.ForeignError() == nil {
					reports[i].addUnchecked(ctx, "whether other clients vote on the same servers", errUnidentified)
				}
			}
			return
		}
		s.Pause(ctx, listsWindow) // once ctx ends, no node is identified and the loop ends
	}
}

// errUnidentified is the reason why a node is left out of the comparison of lists.
var errUnidentified = errors.New("the nodes did not all identify themselves within a second; check again when all answer. " +
	"Nodes that are a second away, or hide master_replid, cannot be compared")

// upSince returns the start time of each of the voters' servers, in ms on the clock that gave now. A list that lacks a
// server and was used after that server started is a possible conflict, though it may only be an old list. No order has
// to be proved here, so listsMinGap, which findConflict adds, is subtracted.
func upSince(now int64, voters []int, hellos []node.Answer) []int64 {
	since := make([]int64, len(voters))
	for k, i := range voters {
		if since[k] = now - listsMinGap.Milliseconds(); hellos[i].Reply != nil && hellos[i].Reply.Facts != nil {
			since[k] -= (hellos[i].Reply.Facts.UptimeSecond + 1) * 1000 // the uptime is truncated to seconds
		}
	}
	return since
}

func allOK(reports []Report) bool {
	return !slices.ContainsFunc(reports, func(r Report) bool { return !r.OK })
}

// checkAddresses reports nodes whose address leads to several servers. It tries up to three times, because a load
// balancer may send a new connection to the same server.
func (s *Set) checkAddresses(ctx context.Context, reports []Report, answered []int) {
	var many []int
	var errs []error
	for tries := 0; tries == 0 || tries < 3 && len(many) == 0 && allOK(reports); tries++ {
		many, errs = s.findMultiServerNodes(ctx)
		answered = slices.DeleteFunc(slices.Clone(answered), func(i int) bool { return errs[i] == nil })
	}
	for _, i := range many {
		reports[i].add(Problem, "several servers answer at its address, so several callers may hold the same lock", oneServerAdvice)
	}
	for _, i := range answered { // by now, only the nodes for which every try failed
		reports[i].addUnchecked(ctx, "whether several servers answer at its address", errs[i])
	}
}

// checkDatabases reports other databases on the same servers that are sealed for our prefix.
func (s *Set) checkDatabases(ctx context.Context, reports []Report, nodes []int) {
	for _, i := range nodes {
		r := &reports[i]
		dbs, err := s.sealedElsewhere(ctx, i)
		for _, db := range dbs {
			r.add(Warning, fmt.Sprintf("database %d has a seal, too: clients of that database and clients of database %d do not exclude each other", db, s.Voters[i].Config().DB),
				"give every client the same database number; to keep applications apart, use different prefixes (--prefix)")
		}
		switch {
		case err == nil:
		case diag.LacksRight(diag.Explain(err)): // expected, since locking does not need this right
			r.add(Info, "not checked: the server's other databases: the user may not read them", "check once as a user who may run SELECT")
		default:
			r.addUnchecked(ctx, "the server's other databases", diag.Explain(err))
		}
	}
}

// sealedElsewhere returns the other databases of node i that have our seal key. A Cluster has only one database.
func (s *Set) sealedElsewhere(ctx context.Context, i int) (dbs []int, err error) {
	d := s.Voters[i].Dialer()
	if w, ok := d.(*sentinel.Watch); ok {
		d, err = w.MasterDialer()
	}
	if server, ok := d.(*redisconn.Dialer); ok && err == nil {
		return server.SealedElsewhere(ctx, s.Deployment.SealKey, s.Timeout)
	}
	return nil, err
}
