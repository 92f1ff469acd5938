package nodeset

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/redisconn"
	"github.com/redlock-go/redlock/internal/core/sentinel"
)

// This file is what Check finds of clients that exclude no others although each of them is
// well: they vote on other servers, or lock in another database.

// ListsRecent is how long ago somebody may have voted by another list for Check to say so. It is an age by the
// node's own clock, so the round trip does not matter.
const ListsRecent = 90 * time.Second

// checkLists reports clients that vote on other servers. A list that differs may also be that
// of a node before it was replaced: where the nodes do not show which, Check waits until it
// is in use again, or was not for longer than a client at work takes to say so. It does not
// where there is a problem already, and whoever mends that looks again.
func (s *Set) checkLists(ctx context.Context, reports []Report, hellos []node.Answer) {
	ownUses := make([][]listUse, len(s.Voters)) // our own, which write nothing, by each node's clock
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
				ago := (time.Duration(at-other.last) * time.Millisecond).Round(time.Second)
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
		s.Pause(ctx, listsWindow) // after the end of ctx no node is met
	}
}

// errUnmet is why a node is left out of the comparison of lists.
var errUnidentified = errors.New("the nodes did not all identify themselves within a second; check again when all answer. " +
	"Nodes that are a second away, or hide master_replid, cannot be compared")

// upSince is since when the servers run, by the clock of one of them: it may be that who
// does not vote on one that runs for longer votes by an old list. No order is to be proved, so
// what clash keeps apart is taken off.
func upSince(now int64, voters []int, hellos []node.Answer) []int64 {
	since := make([]int64, len(voters))
	for k, i := range voters {
		if since[k] = now - listsMinGap.Milliseconds(); hellos[i].Reply != nil && hellos[i].Reply.Facts != nil {
			since[k] -= (hellos[i].Reply.Facts.UptimeSecond + 1) * 1000 // it is cut to whole seconds
		}
	}
	return since
}

func allOK(reports []Report) bool {
	return !slices.ContainsFunc(reports, func(r Report) bool { return !r.OK })
}

// checkAddresses reports nodes at whose address several servers answer. Who spreads
// connections may lead one to the same server again, so several are tried.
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
	for _, i := range answered { // those for which every try has failed
		reports[i].addUnchecked(ctx, "whether several servers answer at its address", errs[i])
	}
}

// checkDatabases reports databases of the same servers in which there are locks, too.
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
		case diag.LacksRight(diag.Explain(err)): // the lock needs no such right, so this is as it should be
			r.add(Info, "not checked: the server's other databases: the user may not read them", "check once as a user who may run SELECT")
		default:
			r.addUnchecked(ctx, "the server's other databases", diag.Explain(err))
		}
	}
}

// sealedElsewhere returns the other databases of node i that have our seal. A Cluster has no other.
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
