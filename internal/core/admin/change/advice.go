package change

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file words the errors of a change that was refused or has failed, and the advice in them. judge.go and read.go
// decide what is refused.

// Texts for change.status, which tell the operator what state a failed run has left.
const (
	statusClosed      = "nodes may be closed, and clients are refused until the command has been repeated"
	statusOpened      = "the old list is closed and the new one is not ready, so repeat the command before you give clients the new list"
	replaceDeadAdvice = "; if a node of the new list is permanently dead, shut it down and list an empty server in its place"
)

// rollbackAdvice returns advice on how to roll the change back, or "" if that is not possible.
func (c *change) rollbackAdvice() string {
	switch {
	case c.op == opUndo, c.op == opMove && c.count((*participant).isOpened) > 0:
		return ""
	case c.op == opReseal:
		return "; to go back, run it with the old nodes and settings"
	case c.was.Mode == "":
		return "; to go back, " + diag.ForReader("call UndoReconfigure on a Locker with the old list and its version", "add --undo and give the old list's --list-version")
	}
	return "; to go back, " + fmt.Sprintf(diag.ForReader("call UndoReconfigure on a Locker with the old list, list version %d and max TTL %v",
		"add --undo and give --list-version %d --max-ttl %v"), c.was.List, c.was.MaxTTL)
}

// oldListName and newListName return the names of the two lists of a move, as a Go program or the command line spells them.
func oldListName() string { return diag.ForReader("the argument from", "--from") }

func newListName() string { return diag.ForReader("the Locker's nodes", "--to") }

// refuse returns a configuration error about p.
func (p *participant) refuse(format string, args ...any) error {
	return diag.OtherSeal.Wrong("node "+p.name(), "", fmt.Sprintf(format, args...))
}

// movedTo describes the target of the move that wrote p's seal, for error messages. Without a record only the list
// version is known.
func (p *participant) movedTo() string {
	if p.record == nil {
		return fmt.Sprintf("list version %d", p.seal.List)
	}
	return fmt.Sprintf("%.300q, list version %d", p.record.To, p.seal.List)
}

func (p *participant) unfinishedResealError() error {
	return p.refuse("has %s; repeat that command first, or run it with the old nodes and settings. %s", p.seal.Describe(p.sealText), seal.ResealCaution)
}

// versionError returns a configuration error about the command's list version.
func (c *change) versionError(format string, args ...any) error {
	return diag.Wrong("list version", strconv.Itoa(c.set.List), fmt.Sprintf(format, args...))
}

func (c *change) versionNotAboveError(old int) error {
	return c.versionError("must be above the old list's, which is %d; if this command is repeated from an earlier change, there is nothing to do; otherwise use %d, and give it to the clients of the new list", old, old+1)
}

// nothingToMoveError returns the error for a move whose old list is not in force. It suggests no command that opens a
// list, since another list may be in force elsewhere.
func (c *change) nothingToMoveError() error {
	for _, p := range c.participants {
		if p.inOther && p.isRetired() && p.hasPhase(seal.Done) {
			return p.refuse("was retired by a change to %s, so there is nothing to move here; give the list in force as %s", p.movedTo(), oldListName())
		}
	}
	return diag.Wrong("old list", "", fmt.Sprintf("has no node with a seal in force for the prefix %q, so there is nothing to move; "+
		"give the list in force as %s, with its prefix and database. If its nodes have restarted empty, wait until a client of it has sealed them%s", c.set.Prefix, oldListName(), c.unretireAdvice()))
}

// startOverAdvice returns the advice for a list that has permanently lost a majority of its nodes.
func (c *change) startOverAdvice() string {
	return fmt.Sprintf("If most nodes of a list are permanently lost, start over: shut the rest down or retire them (%s), and seal empty servers "+
		"with a quarantine (%s, with the old max TTL). A server counts as empty without the key %q. Fence counters, run records and crash markers are not copied then. %s",
		diag.ForReader("Locker.Retire", "redlock init --retire URL, with the address of each"), seal.ResealName(), c.set.Deployment.SealKey, seal.ResealCaution)
}

// replaceOrMoveAdvice returns the advice for a command whose list version is already in force. sharesMajority says that
// a majority of the command's list has that seal.
func (c *change) replaceOrMoveAdvice(sharesMajority bool) string {
	move := fmt.Sprintf("move from the list in force with list version %d (%s)", c.set.List+1, seal.MoveName())
	if !sharesMajority {
		return "Do not give this command's list to any client, since both lists would grant locks. To switch to it, " + move
	}
	return "If an empty server replaces one that is permanently shut down, no command is needed: give clients the list, and they seal it. Otherwise " + move
}

// unretireAdvice returns the advice for nodes that were retired by mistake, or "" if no participant may have been. No
// command reverses that, because the nodes cannot know whether other servers have replaced them.
func (c *change) unretireAdvice() string {
	if c.count(func(p *participant) bool { return p.isRetired() && !p.hasPhase(seal.Done) }) == 0 {
		return ""
	}
	return fmt.Sprintf(". If a node was retired by mistake, and no server has taken its place, delete the key %q there: clients then seal it, with a quarantine", c.set.Deployment.SealKey)
}

// oldSnapshotAdvice returns the advice for when another node's seal has a different max TTL or mode than p's, or else
// "". No client seals empty nodes in that state. A Reseal must not seal them either: it cannot tell which seal is the
// old one, or whether the empty nodes belong to its list.
func (c *change) oldSnapshotAdvice(p *participant) string {
	i := slices.IndexFunc(c.participants, func(q *participant) bool {
		differs := q.seal.MaxTTL != p.seal.MaxTTL || q.seal.Mode != p.seal.Mode
		return q.seal.IsInForce() && differs
	})
	if i < 0 {
		return ""
	}

	other := c.participants[i]
	return fmt.Sprintf(". It has %s, and %s has %s: if one was restored from an old snapshot, first restart that one empty", p.seal.Unlike(other.seal.Spec), other.name(), other.seal.Unlike(p.seal.Spec))
}

func (c *change) tooManyGoneError(l seal.List) error {
	gone := len(slices.DeleteFunc(slices.Clone(l.Nodes), func(where string) bool { return !c.gone[where] }))
	return diag.Wrong("gone nodes", fmt.Sprintf("%d of %d", gone, l.N), "are too many: a majority of their list is needed; bring nodes back. "+c.startOverAdvice())
}

// explainUnanswered adds advice about a permanently dead node to err, the error of a survey of s.
func (c *change) explainUnanswered(s *nodeset.Set, err error) error {
	asGone := "a node that leaves the list and is permanently shut down need not answer: name it with " + diag.ForReader("the argument gone", "--gone")
	_, silent := errtype.As[*unansweredError](err)
	switch {
	case !silent || c.op == opRetire:
		return err
	case s == c.otherOnly || c.op == opUndo:
		return fmt.Errorf("%w; %s", err, asGone)
	}
	return fmt.Errorf("%w%s", err, replaceDeadAdvice)
}

// duplicateServerError returns the error for a server that both lists contain under different addresses. Its one seal
// would have two participants, one that stays and one that leaves. A Cluster is treated as a whole, since buckets may
// move between the two surveys: any master that appears in both lists is a duplicate.
func duplicateServerError(p, q *participant) error {
	what := "node " + p.name()
	other := q.name()

	if p.voter().RunID() == "" {
		return diag.Wrong(what, "", "cannot be told from "+other+", since INFO shows no run_id; make this change as a user who may run INFO")
	}
	isGroup := func(p *participant) bool { return p.voter().Config().Kind == trust.Sentinel }
	if isGroup(p) != isGroup(q) {
		return diag.Wrong(what, "", "is the same server as "+other+"; write it the same way in both lists: a master that gets sentinels stays in its list, and only the address that clients have for it changes")
	}
	if p.voter().Config().ClusterVotes == 0 || q.voter().Config().ClusterVotes == 0 {
		return diag.Wrong(what, "", "is the same server as "+other+", under another address; write it the same way in both lists")
	}
	return diag.Wrong(what, "", "is in the same Cluster as "+other+", with other addresses or another number of votes; write it the same way in both lists: "+
		"to change the votes of one Cluster, give all clients the new number and apply it with "+seal.ResealName()+", as a separate step. "+seal.ResealCaution)
}
