package events

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
)

// NodeLog logs when one node stops voting, loses data, or votes again. In a Cluster all voters of the node share one
// NodeLog, and so one rate limit. That is why each method takes the name to print.
type NodeLog struct {
	log          *Log
	subject      string
	loggedNoVote atomic.Bool // the last line has said that the node does not vote
}

// ForNode returns a NodeLog for the named node.
func (g *Log) ForNode(name string) *NodeLog { return &NodeLog{log: g, subject: name} }

// ReportNoVote logs why the node does not vote. A cause that several votes of a Cluster have is logged for the first.
func (n *NodeLog) ReportNoVote(name string, why error) {
	if errors.Is(why, diag.ErrClosed) { // Close has cut a dial short, which is not the node's fault
		return
	}

	cause := fmt.Sprint(diag.DeploymentOf(n.subject), ": ", why)
	if !n.log.tryBeginQuietTime(n.subject, diag.WithoutLocalAddress(cause)) {
		return
	}

	n.loggedNoVote.Store(true)
	n.log.write(func() { n.log.out.Warn("redlock: a node does not vote", "node", name, "error", why) })
}

// ReportLoss logs that the node has or may have lost data, for the cause in e.Loss. It has a rate limit of its own,
// since it mostly follows ReportNoVote within seconds.
func (n *NodeLog) ReportLoss(c node.Config, e node.Event) {
	if !n.log.tryBeginQuietTime(n.subject + " data") {
		return
	}

	text := "redlock: a node may have lost data"
	if e.IsLossCertain {
		text = "redlock: a node has lost its data"
	}

	effect := "with best effort it goes on voting, so a lock may have two holders"
	if c.Deployment.HasQuarantine() {
		effect = "it gives no votes during its quarantine"
		n.loggedNoVote.Store(true) // so that ReportVote logs the end of the quarantine
	}
	n.log.write(func() { n.log.out.Warn(text, "node", c.Name, "cause", e.Loss, "effect", effect) })
}

// ReportVote logs that the node votes again, if the log has said otherwise. That also limits its rate. It is a warning, so
// that whoever sees an incident begin also sees it end.
func (n *NodeLog) ReportVote(name string) {
	hadLoggedNoVote := n.loggedNoVote.Swap(false)
	if hadLoggedNoVote {
		n.log.write(func() { n.log.out.Warn("redlock: a node votes again", "node", name) })
	}
}
