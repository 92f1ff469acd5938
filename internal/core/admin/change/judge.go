package change

import (
	"fmt"
	"slices"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file decides whether a change is safe, before anything is written. Safety rests on one rule: a run may open a
// list only after closing a majority of every list that some node's seal or record names (judgeLists). The other checks
// distinguish a command that resumes a change from one that is out of date or meant for other nodes.
//
// c.was is the old list's seal, whose Mode is "" if no node shows it. c.count, and so every majority, leaves out the
// excluded participants, such as gone nodes. isOpened compares only the seal's settings, so it is also true for a node
// that a client has sealed, and from the start in a Reseal that changes no setting.

// judge sets c.was, c.from and c.open, and returns an error if the change is not safe. opened reports that only the
// last pass remains.
func (c *change) judge() (opened bool, err error) {
	c.was = c.oldSeal()
	c.from = c.recordedOldList()

	// Each check sees all nodes before the next begins, so a command that is out of date is reported as such, whichever
	// node shows it.
	judgeNode := map[string]func(*participant) error{opReseal: c.judgeReseal, opMove: c.judgeMove, opUndo: c.judgeUndo}[c.op]
	for _, check := range []func(*participant) error{c.judgeVersion, c.judgeDone, judgeNode} {
		for _, p := range c.participants {
			if p.sealText == "" {
				continue
			}
			if err := check(p); err != nil {
				return false, err
			}
		}
	}

	if c.op == opUndo {
		// An undo does not bring back a node that the operator retired, since another server may have replaced it.
		for _, p := range c.participants {
			retiredFromOld := p.stays && p.isRetired()
			p.excluded = p.excluded || retiredFromOld
		}

		// Without a record nothing shows how far the move came. Its list may have been opened, so the undo must be able
		// to close a majority of that list.
		if c.count(func(p *participant) bool { return p.isClosed() && p.record == nil }) > 0 && !c.isMajority(c.otherList(), anyParticipant) {
			return false, c.tooManyGoneError(c.otherList())
		}

		if !c.isMajority(c.target(), anyParticipant) {
			return false, diag.Wrong("old list", "", "is retired on most of its nodes, so the move cannot be undone; finish the move, or leave the list in force as it is")
		}
	}

	if err := c.judgeLists(); err != nil {
		return false, err
	}

	// Counters and run records are copied from the old list that the command gives. With a wrong list they would be
	// lost.
	if c.op == opMove && c.isUnused() && !c.isMajority(c.open[0], func(p *participant) bool { return p.inOther }) {
		return false, diag.Wrong("old list", "", fmt.Sprintf("is not the list recorded on the nodes, which is %.300q; give that list as %s", c.open[0], oldListName()))
	}

	return c.judgeProgress()
}

// isOld reports whether p belongs to the old list and, in a move, has not been opened for the new one.
func (c *change) isOld(p *participant) bool {
	if c.op == opMove {
		return p.inOther && !p.isOpened()
	}
	return p.stays
}

// oldSeal returns the seal that the old list's nodes have, or had before they were closed. If they differ, it returns
// the most common seal of the highest list version. If none shows one, it returns the zero Seal.
func (c *change) oldSeal() (old seal.Seal) {
	counts := make(map[seal.Spec]int)
	done := c.count(func(p *participant) bool { return p.seal.IsInForce() && p.hasPhase(seal.Done) }) > 0
	for _, p := range c.participants {
		s := p.lastInForce()
		// Clients get a new list only once its change is done. Until then the seal before it is the old one.
		if p.hasPhase(seal.Committed) && !done {
			s, _ = seal.Parse(p.record.Was)
		}
		if !c.isOld(p) || !s.IsInForce() {
			continue
		}

		counts[s.Spec]++
		moreCommon := s.List == old.List && counts[s.Spec] > counts[old.Spec]
		if old.Mode == "" || s.List > old.List || moreCommon {
			old = s
		}
	}
	return old
}

// recordedOldList returns the old list as recorded by the run that began the change, or else as this command gives it.
func (c *change) recordedOldList() seal.List {
	for _, p := range c.participants {
		unfinished := p.isClosed() || p.hasPhase(seal.Committed)
		if unfinished && p.record != nil && p.record.Was == c.was.Text(0, "") {
			return p.record.From
		}
	}

	// A Reseal is given only the new list. If the size changes, the old addresses are unknown.
	if old := c.oldList(); old.N == c.was.N || c.op != opReseal {
		return old
	}
	return seal.List{N: c.was.N}
}

// endsTickets reports whether the change invalidates the old list's tickets, and can still be abandoned to save them.
func (c *change) endsTickets() bool {
	// Once the new seal has replaced the old one everywhere, a refusal would save no ticket.
	stillOld := func(p *participant) bool { return p.seal.IsInForce() && !p.isOpened() }
	if c.count((*participant).isOpened) > 0 && c.count(stillOld) == 0 {
		return false
	}

	// Cache mode redeems no tickets, and a move changes the servers to which a ticket is bound.
	if c.entersCacheMode() || c.op == opMove {
		return true
	}

	// A ticket is also bound to the number of nodes and the max TTL.
	differs := c.was.N != c.set.Deployment.N || c.was.MaxTTL != c.set.Deployment.Spec(0).MaxTTL
	return c.was.Mode != "" && differs
}

// isUnused reports whether no run can have opened the new list: only the old list may grant locks, and no node shows a
// commit.
func (c *change) isUnused() bool {
	mayHaveCommitted := func(p *participant) bool {
		if p.isOpened() || c.wasMovedHere(p) {
			return true
		}
		if !p.isClosed() {
			return false
		}

		// The commit adds the target to the record's open lists. Without a record a commit cannot be ruled out.
		return p.record == nil || slices.ContainsFunc(p.record.Open, p.record.To.Equals)
	}

	return len(c.open) == 1 && c.count(mayHaveCommitted) == 0
}

// judgeVersion refuses a command that a later change has superseded, and any seal of an unknown format or mode.
func (c *change) judgeVersion(p *participant) error {
	knownMode := p.seal.IsInForce() || p.isClosed() || p.isRetired()
	switch {
	case !knownMode:
		return p.refuse("has %s; %s", p.seal.Describe(p.sealText), seal.Seal{}.Advice(p.voter().Spec(), c.set.Reader))
	case p.seal.List <= c.set.List, p.isRetired() && !p.isMovedOut():
		return nil // no move has gone beyond this command
	case p.seal.Mode == seal.Moving && c.op == opUndo:
		return nil // the move that is being undone has the higher version

	// p shows a later move. The remaining cases only choose the advice.
	case p.seal.Mode == seal.Moving:
		return p.refuse("is closed by a move to %s, which was begun and not finished; %s. %s", p.movedTo(), p.seal.Advice(p.voter().Spec(), c.set.Reader), c.startOverAdvice())
	case c.op == opUndo:
		return p.refuse("shows that a move to %s has opened its list, so clients of that list may hold locks; finish the change, and move back with the next version", p.movedTo())
	case p.isRetired():
		return p.refuse("was retired by a move to %s, so this command is out of date; for another change, move from the list in force with a version above %d (%s)", p.movedTo(), p.seal.List, seal.MoveName())
	case c.op == opMove && p.inOther:
		return c.versionNotAboveError(p.seal.List)
	}
	return p.refuse("is in force with list version %d, and this command has %d, so it is out of date; give it the nodes and the version that are in force (%s)",
		p.seal.List, c.set.List, diag.ForReader("WithListVersion", "--list-version"))
}

// judgeDone refuses to give the seal of a finished change to a different set of nodes. Both lists would have the same
// seal, but their majorities need not intersect.
func (c *change) judgeDone(p *participant) error {
	oldWithNewVersion := c.op == opMove && p.inOther && p.seal.List == c.set.List
	sameVersion := p.isOpened() || oldWithNewVersion
	if !sameVersion || c.op == opUndo || !p.hasPhase(seal.Done) {
		return nil
	}

	// A node that clients have sealed since then has replaced a dead one, which needs no command. It has the seal but
	// no record, or did until it was closed.
	hasReplaced := func(q *participant) bool {
		sealedByClient := q.isOpened() && q.record == nil
		closedSince := q.isClosed() && q.lastInForce().Spec == q.voter().Spec()
		return sealedByClient || closedSince
	}

	outsiders := c.count(func(q *participant) bool { return q.stays && !q.isIn(p.record.To) && !hasReplaced(q) })
	if outsiders == 0 && p.record.To.N == c.set.Deployment.N { //mutant:DoneTwice true
		return nil
	}
	return p.refuse("belongs to a finished change to other nodes: %s. %s", p.movedTo(), c.replaceOrMoveAdvice(c.isMajority(p.record.To, (*participant).isOpened)))
}

// isIn reports whether l contains p's node, under any of its names.
func (p *participant) isIn(l seal.List) bool {
	return slices.ContainsFunc(p.names, func(name string) bool { return slices.Contains(l.Nodes, name) })
}

// judgeReseal returns an error if Reseal must not replace p's seal.
func (c *change) judgeReseal(p *participant) error {
	// A Reseal that lowers a Cluster's number of votes would seem to leave nodes out when it is resumed, since the
	// buckets that it has opened no longer show the old number.
	resumes := p.isClosed() && p.record != nil && p.record.To.N == c.set.Deployment.N

	switch was := p.lastInForce(); {
	case p.seal.Mode == seal.Moving:
		return p.refuse("has %s; %s. %s", p.seal.Describe(p.sealText), p.seal.Advice(p.voter().Spec(), c.set.Reader), c.startOverAdvice())
	case p.isRetired():
		return p.refuse("was retired from its list, and another list may be in force; leave it out, or move to it from the list in force (%s)%s", seal.MoveName(), c.unretireAdvice())
	case c.count(func(q *participant) bool { return q.sealText != "" && q.seal.List == c.set.List }) == 0:
		return c.versionError("differs from the version in the seals, which is %d, and only a move raises it, since that closes the old list (%s); to change these nodes alone, give %[1]d",
			max(c.was.List, p.seal.List), seal.MoveName())
	case was.List == c.set.List && was.N > len(votesOf(c.participants)) && !resumes: //mutant:ResealShrinks false
		// Even one node that is left out would let old clients seal another that restarts empty, and regain a quorum.
		return p.refuse("is sealed for a list of %d nodes, and this command reaches %d, so the others would keep that seal and could go on granting locks; "+
			"to use fewer nodes, move the deployment (%s)", was.N, len(votesOf(c.participants)),
			fmt.Sprintf(diag.ForReader("Reconfigure on a Locker with the fewer nodes and WithListVersion(%d)", "redlock --list-version %d reconfigure --from ALL --to FEWER"), c.set.List+1))
	}
	return nil
}

// votesOf returns the sorted names of the participants' votes, without duplicates.
func votesOf(participants []*participant) (names []string) {
	for _, p := range participants {
		names = append(names, p.votes()...)
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// judgeMove returns an error if Reconfigure must not replace p's seal.
func (c *change) judgeMove(p *participant) error {
	want := p.voter().Spec()
	showsMove := func(q *participant) bool {
		closedAgain := q.stays && q.isClosed() && p.record != nil
		return q.isOpened() || closedAgain
	}
	hasOldSeal := func(q *participant) bool {
		sealed := q.seal.IsInForce() || q.isClosed()
		return q.inOther && sealed
	}

	switch s := p.seal; {
	case s.Mode == seal.Void && p.record == nil:
		return p.unfinishedResealError()
	case p.isClosed() && p.record == nil:
		return c.judgeUnrecorded(p)
	case p.isClosed() && p.lastInForce().Mode != "" && p.lastInForce().List >= c.set.List:
		return c.versionNotAboveError(p.lastInForce().List)
	case p.stays && p.hasPhase(seal.ByHand) && c.count((*participant).isOpened) > 0:
		return p.refuse("was retired by hand, and list version %d is in force on other nodes, so this command is out of date. %s", c.set.List, c.replaceOrMoveAdvice(false))
	case c.wasMovedHere(p) && c.count(showsMove) == 0:
		return p.refuse("was retired by a finished move to %s, and no node of this command's new list shows it. If they are that list and have all restarted empty, "+
			"there is nothing to do: clients seal them. Otherwise this command is out of date; move from the list in force with a higher version", p.movedTo())
	case !s.IsInForce(), p.isOpened():
		// p is closed, retired or already opened, as a repeated move expects.

	// In the remaining cases p has a seal in force, which must be that of the old list.
	case !p.inOther && c.count(hasOldSeal) == 0:
		return c.nothingToMoveError()
	case !p.inOther:
		return p.refuse("is new to the list, but has a seal of its own (%s); if no client uses it for locks, retire it (%s), and repeat this command. "+
			"If it is a copy of an old server, you can move to it without this command: see docs/operations.md#moving-to-a-copy", s.Spec, p.retireStep())
	case s.List >= c.set.List:
		return c.versionNotAboveError(s.List)
	case s.List == c.was.List && s.N != len(c.other):
		return p.refuse("is sealed for a list of %d nodes, and the old list of this command has %d; give all nodes of the list in force as %s, including those that are gone", s.N, len(c.other), oldListName())
	case s.List == c.was.List && s.Mode != want.Mode:
		return p.refuse("is sealed as %s, and this command is %s; move with the old list's mode (%s), and change that afterwards",
			s.Mode, want.Mode, diag.ForReader("WithCacheMode, WithBestEffort", "--cache-mode, --best-effort"))
	}
	return nil
}

// wasMovedHere reports whether p belongs to the old list, and was retired by a move to this command's list version.
func (c *change) wasMovedHere(p *participant) bool {
	return c.op == opMove && p.inOther && p.isMovedOut() && p.seal.List == c.set.List
}

// judgeUnrecorded judges a seal that was closed by a move or an undo in data of 0.2. Such a seal has no record,
// and shows only the size and the version of its list. If this command's new list shows no trace of the move, either
// all writes to it failed, or the move went to other nodes, which may grant locks by now. Only the operator knows which.
func (c *change) judgeUnrecorded(p *participant) error {
	// A closed seal has the size and the version of the list that its command was going to open.
	moving := p.seal.N == c.set.Deployment.N && p.seal.List == c.set.List
	undoing := p.seal.N == len(c.other) && p.seal.List < c.set.List
	showsMove := func(q *participant) bool { return q.stays && q.sealText != "" && !q.isRetired() }
	resumesMove := moving && c.count(showsMove) > 0
	if resumesMove || undoing {
		return nil
	}

	advice := "give the list and the version of that move, to finish it or to undo it (" + diag.ForReader("Locker.UndoReconfigure", "--undo") + ")"
	if moving {
		advice = "if that move went to other nodes, give those as " + newListName() + ", since they may grant locks already. " +
			"If it had exactly these lists, " + diag.ForReader("call UndoReconfigure on a Locker with the old list and its settings",
			"run this command with --undo and the old list's --list-version and --max-ttl") + ", and then repeat the move as it is now"
	}
	return p.refuse("has %s, and the new list of this command shows nothing of it; %s", p.seal.Describe(p.sealText), advice)
}

// judgeUndo returns an error if UndoReconfigure must not replace p's seal.
func (c *change) judgeUndo(p *participant) error {
	want := c.set.SealSites[0].Spec()
	isOutsider := func(q *participant) bool { return q.stays && !q.isIn(c.from) }
	otherNodes := c.from.N != c.set.Deployment.N || c.count(isOutsider) > 0
	otherSettings := c.was.N != want.N || c.was.MaxTTL != want.MaxTTL || c.was.Mode != want.Mode

	switch s := p.seal; {
	case s.Mode == seal.Void && p.record == nil:
		return p.unfinishedResealError()
	case c.was.Mode != "" && c.was.List != c.set.List:
		return c.versionError("is not the old list's, which is %d; an undo needs that", c.was.List)
	case len(c.from.Nodes) > 0 && otherNodes:
		return diag.Wrong("old list", "", fmt.Sprintf("is not the one that the move began with, which is %.300q; an undo needs %s", c.from,
			diag.ForReader("a Locker with that list", "the same --from and --to as its move")))
	case c.was.Mode != "" && otherSettings:
		return p.refuse("belongs to a list that was sealed for %s, and this command has %s; an undo needs the old list, and its settings", c.was.Unlike(want), want.Unlike(c.was.Spec))
	case !s.IsInForce(), p.stays:
		// Only a seal in force outside the old list can show that the command names the wrong nodes.
	case c.count((*participant).isClosed) > 0:
		return p.refuse("has a seal of its own (%s), so the move did not go there; give the list that it went to as %s", s.Spec, diag.ForReader("the argument to", "--to"))
	}
	return nil
}

// judgeLists collects in c.open the lists that may still grant locks or be opened, according to the seals and records.
// It returns an error unless this run can close a majority of each.
func (c *change) judgeLists() error {
	for _, p := range c.participants {
		// In an undo, a seal in force outside the old list was not written by the move, so its list does not matter.
		inScope := p.stays || c.op == opMove
		switch {
		case p.excluded:
		case p.isClosed() && p.record != nil:
			// The run that closed p may have stopped, or may still be running, so any of these lists may grant locks.
			for _, l := range p.record.Open {
				if !c.hasMajority(l) {
					return p.refuse("is closed by an unfinished change to %s, and this command does not reach a majority of %.300q; finish that change, or undo it. "+
						"If a later change has superseded it, retire this node (%s). %s", p.movedTo(), l, p.retireStep(), c.startOverAdvice())
				}
				c.open = withList(c.open, l)
			}

		case p.seal.IsInForce() && p.seal.List >= c.was.List && inScope:
			// A seal names no nodes, so its list has to be inferred. A seal of an earlier version than the old list's
			// is a leftover, as from an old snapshot, and does not get here.
			lists := c.listsOf(p)
			i := slices.IndexFunc(lists, c.hasMajority)
			if i < 0 {
				return p.refuse("is sealed for a list of %d nodes, and only %d of this command's nodes have that seal, so the others could go on granting locks. "+
					"Move from the whole list in force (%s). If nodes of that list have restarted empty, wait until a client of it has sealed them%s%s. %s",
					p.seal.N, len(lists[0].Nodes), seal.MoveName(), c.oldSnapshotAdvice(p), c.unretireAdvice(), c.startOverAdvice())
			}

			// Record the whole old list in place of only the nodes that have its seal. Its empty nodes are closed too,
			// and must count for a later run.
			old := c.oldList()
			fitsOld := c.isOld(p) && old.N == p.seal.N && p.seal.Votes == p.voter().Config().ClusterVotes
			if i == 0 && fitsOld {
				lists[0] = old
			}
			c.open = withList(c.open, lists[i])
		}
	}
	return nil
}

// oldList returns the old list as the command gives it. For a Reseal it is correct only if the number of nodes is
// unchanged.
func (c *change) oldList() seal.List {
	if c.op == opMove {
		return c.otherList()
	}
	return c.target()
}

// withList returns lists with l appended, unless it is already there.
func withList(lists []seal.List, l seal.List) []seal.List {
	if slices.ContainsFunc(lists, l.Equals) {
		return lists
	}
	return append(slices.Clip(lists), l) // Clip keeps append from writing to the caller's array
}

// listsOf returns the candidates for the list to which p's seal belongs. That seal must be in force. The first
// candidate consists of the nodes that have the same seal, or had it last. The others are the lists recorded by an
// unfinished change, through which empty nodes count too. The list recorded by a finished change is not used: it may be
// out of date, since replacing a server writes no record.
func (c *change) listsOf(p *participant) []seal.List {
	isSame := func(s seal.Seal) bool { return s.IsInForce() && s.N == p.seal.N && s.List == p.seal.List }
	var members []*participant
	var lists []seal.List
	for _, q := range c.participants {
		same := isSame(q.lastInForce())
		unrecorded := q.isClosed() && q.record == nil

		switch {
		case same && !q.isClosed(),
			same && c.isOld(q),
			// A closed node in data of 0.2 shows no earlier seal, and is trusted to belong to the list in
			// which the command names it.
			unrecorded && c.isOld(q),
			unrecorded && p.isOpened() && q.stays,
			// A node that this move has retired belonged to the old list.
			c.wasMovedHere(q) && !p.isOpened():
			members = append(members, q)
		}

		switch {
		case same && q.isClosed():
			lists = append(lists, q.record.Open...)
		case q.isClosed() && q.record != nil:
			// q had another seal than p's. It may have been closed by a rival move, whose nodes must not pass for a
			// majority of p's list. So a list in q's record counts only if p's own finished change confirms it.
			isOtherList := func(l seal.List) bool { return !p.hasPhase(seal.Done) || !p.record.To.Has(l) }
			lists = append(lists, slices.DeleteFunc(slices.Clone(q.record.Open), isOtherList)...)
		case same && q.hasPhase(seal.Committed):
			lists = append(lists, q.record.To)
		}
	}

	lists = slices.Insert(lists, 0, seal.List{N: p.seal.N, Nodes: votesOf(members)})
	return slices.DeleteFunc(lists, func(l seal.List) bool { return l.N != p.seal.N || !p.isIn(l) })
}

// hasMajority reports whether this run reaches a majority of l. Another server may have replaced a retired node, so a
// retired node counts only if the run also reaches the list that succeeded it.
func (c *change) hasMajority(l seal.List) bool {
	//mutant:AnyMinority return true
	isServing := func(p *participant) bool { return !p.isRetired() }
	return c.isMajority(l, func(p *participant) bool {
		switch {
		case isServing(p):
			return true
		case p.record == nil:
			return c.wasMovedHere(p) // data of 0.2 names no successor
		}
		return p.hasPhase(seal.Done) && c.isMajority(p.record.To, isServing)
	})
}

// isMajority reports whether the participants that match make up a majority of l.
func (c *change) isMajority(l seal.List, match func(*participant) bool) bool {
	n := 0
	for _, name := range l.Nodes {
		// All buckets of a Cluster's vote have its name, and count once.
		n += min(1, c.count(func(p *participant) bool { return slices.Contains(p.names, name) && match(p) }))
	}
	return 2*n > l.N
}

// blocksFinish reports whether p still needs one of the passes before the last.
func (c *change) blocksFinish(p *participant) bool {
	switch {
	case p.stays:
		return p.sealText != "" && !p.isOpened() // judgeProgress decides about empty nodes
	case p.isClosed() && p.record == nil:
		return false
	case p.isClosed():
		wasOpened := func(q *participant) bool { return q.isOpened() && q.record != nil && q.record.To.Equals(p.record.To) }
		return !p.hasPhase(seal.Committed) || c.count(wasOpened) == 0 // the opened nodes may be another change's
	}
	return p.seal.IsInForce() && c.op == opMove
}

// judgeProgress reports whether only the last pass remains: the new list has been opened already, or an undo finds
// nothing to reopen. That is never so for a Reseal. It returns an error if a move or an undo finds no seal in force or
// closed, or if an empty node would join a list that is in force.
func (c *change) judgeProgress() (opened bool, err error) {
	closed := c.count((*participant).isClosed)
	recorded := c.count(func(p *participant) bool { return p.isOpened() && p.record != nil })
	switch {
	case len(c.open) == 0 && closed == 0 && c.op == opMove:
		return false, c.nothingToMoveError()
	case len(c.open) == 0 && closed == 0 && c.op == opUndo:
		return false, diag.Wrong("old list", "", "has no node with a seal in force, and no node shows a move, so there is nothing to undo; "+
			diag.ForReader("Locker.Check", "redlock check")+" says what the nodes need")
	case c.op == opUndo && closed == 0 && recorded == 0:
		return true, nil // no move has closed a node, so there is nothing to reopen
	case c.count((*participant).isOpened) == 0, c.count(c.blocksFinish) > 0,
		closed > 0 && recorded == 0 && c.count(c.wasMovedHere) == 0: // in data of 0.2, a list is opened without a copy of the state
		return false, nil
	}

	// The list was opened. An empty node that its records name has only lost its data, and clients seal it. Any other
	// empty node would make a second list with the same seal.
	for _, p := range c.participants {
		named := c.count(func(q *participant) bool { return q.isOpened() && q.record != nil && p.isIn(q.record.To) }) > 0
		joinsEmpty := !p.excluded && p.stays && p.sealText == ""
		switch {
		case !joinsEmpty || named:
		case closed+c.count(func(q *participant) bool { return q.hasPhase(seal.Committed) }) > 0:
			return false, nil // p replaces a node that died during the change
		case c.op != opUndo:
			return false, p.refuse("is empty, and list version %d is in force on other nodes already, which may have another list. %s", c.set.List, c.replaceOrMoveAdvice(c.isMajority(c.target(), (*participant).isOpened)))
		}
	}

	return c.op != opReseal, nil // a Reseal always starts a new quarantine
}
