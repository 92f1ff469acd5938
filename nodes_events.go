package redlock

import (
	"errors"
	"slices"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/node"
)

// This file tells the log and the hooks whether the nodes vote, and why not.

// handleNodeEvent logs a node's event, and calls the hooks if the node went down or came back. It also drops the Pub/Sub
// connection to a server that is down or was replaced, and retries failed renewals and waiting calls when a node is back.
func (l *Locker) handleNodeEvent(v *node.Voter, e node.Event) {
	c := v.Config()
	vote := l.nodes.Names[c.Index] // differs from c.Name for a Cluster's bucket, of which there are too many to log each
	log := l.nodeLogs[c.Index]

	switch {
	case e.SealIgnored:
		l.log.Warn(vote+" test mode", "redlock: unsafe test mode ignores the seal and quarantine of another client, so both may hold one lock",
			"node", vote, "do", "on a throw-away server turn test mode on for that client too; anywhere else turn it off for this client")
	case e.Replaceable:
		l.log.Warn(vote+" replicas",
			"redlock: this Sentinel group lacks min-replicas-to-write; that is safe with three sentinels and a quorum of 2, but not with a quorum of 1",
			"node", c.Name, "do", diag.MinReplicasAdvice)
	case e.SealRefused:
		// The server cannot vote without a seal, so its subscription is dropped like that of a server that is down.
		l.subscriptions.Disconnect(c.Index)
		l.log.Warn(vote+" seal", "redlock: a node refuses its seal, and does not vote without one", "node", c.Name, "error", e.Err)
	case e.Moved, e.GaveUp:
		// A connection to the old server, or one that a firewall has dropped, could stay open and never deliver a wake-up.
		l.subscriptions.Disconnect(c.Index)

	case e.Loss != "":
		log.ReportLoss(c, e)
	case e.Denies:
		log.ReportNoVote(c.Name, e.Err)
	case e.VotesAgain:
		log.ReportVote(c.Name)

	case e.Up:
		l.retryFailedRenewals()
		l.outage.announce()
		if !e.Refuses {
			l.notifyNode(v, true, NodeEvent{Node: c.Name})
		}
	case e.Accepts:
		l.notifyNode(v, true, NodeEvent{Node: c.Name})
	default: // the node is down
		// A server that refuses locks still wakes waiters. So does a slow one, which a new subscription would make slower.
		if !e.Refuses && !e.IsLate {
			l.subscriptions.Disconnect(c.Index)
		}
		log.ReportNoVote(c.Name, e.Err)
		l.notifyNode(v, false, NodeEvent{Node: c.Name, Err: e.Err})
	}
}

// logOutage logs why a call that goes on has found no quorum, since its caller sees no error yet. It shares its lines and
// their rate with the nodes' events, which miss a failure that does not take a node down.
func (l *Locker) logOutage(verdict error) {
	q, ok := asQuorum(verdict)
	if !ok || q.isHeld() {
		return
	}

	for _, err := range q.Nodes.WrappedErrors() {
		failed, ok := errtype.As[*NodeError](err)
		if !ok || errors.Is(err, node.ErrCancelled) { // the round was lost before this node was asked
			continue
		}

		i := slices.Index(l.nodes.Names, failed.Node)
		isMissingVote := failed.Op == "acquire" && !q.late && i >= 0
		switch {
		case !isMissingVote: // a healthy node may have this error too, as for a key that is gone
			l.log.Warn("quorum", "redlock: a call waits for a quorum", "name", q.Name, "error", q)
			return
		case !errors.Is(err, ErrQuarantined): // handleQuarantine logs one line for all nodes
			l.nodeLogs[i].ReportNoVote(failed.Node, failed.Err)
		}
	}
}
