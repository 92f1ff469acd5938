package nodeset

import (
	"context"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/node"
)

// This file lets Locker.Check find clients that vote on other servers, and so could hold the same lock as this one.
// Active clients publish their lists of nodes (listwatch.go), and lists.go decides whether two lists conflict.
//
// Each node stores the lists with the times of their first and last use. A client has listsWindow to identify its
// servers, and as long again to publish its list. So two such times prove an order only if they are listsMinGap apart.

// ListsRecent is how recently another list must have been in use for a ListReader to report it. It is measured on the node's
// own clock, so the round trip does not matter.
const ListsRecent = 90 * time.Second

// A ListReader compares the Set's list with those that other clients have published. Unlike [Lists], it publishes
// nothing.
type ListReader struct {
	set     *Set
	hellos  []node.Answer
	ownUses [][]listUse // the reader's own reads; per node, by its clock
}

// ListComparison is the result of [ListReader.Compare]. Nodes are indexes into Set.Voters.
type ListComparison struct {
	Refused    bool          // a node's ACL denies reading the lists
	Identified []int         // the nodes that were compared; none if reading took longer than listsWindow
	Conflict   *ListConflict // nil if none is proved
	Undecided  bool          // another list was found, which may be our own from before a node was replaced
}

// ListConflict describes a client that votes on other servers.
type ListConflict struct {
	Lacks   []int         // our nodes on which that client does not vote
	Instead []string      // the nodes on which only that client votes
	Ago     time.Duration // the time since that client last used its list
}

// NewListReader returns a ListReader. hellos are the nodes' answers to a Hello.
func (s *Set) NewListReader(hellos []node.Answer) *ListReader {
	return &ListReader{set: s, hellos: hellos, ownUses: make([][]listUse, len(s.Voters))}
}

// Compare reads the published lists once. A later call may decide what this one leaves undecided.
func (lr *ListReader) Compare(ctx context.Context) ListComparison {
	own := lr.set.identifyNodes(ctx)
	if own.refused != nil {
		return ListComparison{Refused: true}
	}

	result := ListComparison{Identified: own.voters}
	for _, i := range own.voters {
		at := own.replies[i].Time / 1000 // µs to ms
		all := parseListUses(&own.replies[i])

		// A conflict is proved if the other list was used while a server that it lacks is known to have been ours. Our
		// list may never have been published, so the reader's own reads count as uses.
		lr.ownUses[i] = append(lr.ownUses[i], listUse{nodeList: own.nodeList, since: at})
		since := own.inUseSince(slices.Concat(lr.ownUses[i], all), at)
		if other, lacks := own.findConflict(all, since, at, ListsRecent); len(lacks) > 0 {
			result.Conflict = &ListConflict{Instead: own.extraNames(&other.nodeList), Ago: clock.Of(at-other.last, time.Millisecond)}
			for _, k := range lacks {
				result.Conflict.Lacks = append(result.Conflict.Lacks, own.voters[k])
			}
			return result
		}

		// Without that proof, a list stays in doubt until its client would have published it again. A client publishes
		// only after an acquire or a renewal, and renewals may be a third of the max TTL apart.
		republishedWithin := max(ListsEvery, lr.set.MaxTTL/3) + listsWindow
		_, lacks := own.findConflict(all, upSince(at, own.voters, lr.hellos), at, republishedWithin)
		result.Undecided = result.Undecided || len(lacks) > 0
	}
	return result
}

// Pause waits until another comparison is worthwhile, or ctx ends.
func (lr *ListReader) Pause(ctx context.Context) { lr.set.Pause(ctx, listsWindow) }

// upSince returns the start time of each of the voters' servers, in ms on the clock that gave now. A list that lacks a
// server and was used after that server started is a possible conflict, though it may only be an old list. No order has
// to be proved here, so listsMinGap, which findConflict adds, is subtracted.
func upSince(now int64, voters []int, hellos []node.Answer) []int64 {
	since := make([]int64, len(voters))
	for k, i := range voters {
		since[k] = now - listsMinGap.Milliseconds()
		if hellos[i].Reply != nil && hellos[i].Reply.Facts != nil {
			since[k] -= (hellos[i].Reply.Facts.UptimeSecond + 1) * 1000 // the uptime is truncated to seconds
		}
	}
	return since
}
