package cluster

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/locate"
)

// This file decides whether a connection leads to the member that was meant. An address proves nothing: it may have
// passed to another member, such as an old master (hazard H12), or to a server of another Cluster (H44). Each reply to
// CLUSTER NODES names its sender, so that costs no request of its own. locate.Home decides which Cluster is ours.

var (
	errOtherServer = &diag.Hinted{
		Err: errors.New("the address does not lead to the member of the Cluster that announces it"),
		Do:  "wait if a server has moved, and otherwise let each member announce an address that leads only to it (cluster-announce-ip, cluster-announce-hostname)",
	}
	errOtherCluster = &diag.Hinted{Err: errors.New("a member of another Cluster answers at this address"), Do: locate.StrangerAdvice}
	errNoSlots      = errors.New("it knows no slots")
)

// nodesReply is a successful reply to CLUSTER NODES.
type nodesReply struct {
	text    string
	senders []string // the IDs on the lines with the flag myself; a proxy has one for each shard behind it
}

func newNodesReply(text string) *nodesReply {
	r := &nodesReply{text: text}
	for line := range strings.Lines(text) {
		if !strings.Contains(line, "myself") {
			continue // saves splitting the other lines
		}
		if fields := strings.Fields(line); len(fields) > flagsField && hasFlag(fields, "myself") {
			r.senders = append(r.senders, fields[idField])
		}
	}
	return r
}

// isFrom reports whether the member with the given node ID has sent r, which may be nil.
func (r *nodesReply) isFrom(id string) bool {
	if r == nil {
		return false
	}
	return slices.Contains(r.senders, id) //mutant:AnyMember true
}

// membersIn returns the node IDs in a reply to CLUSTER NODES. It returns none for a server that knows no slots, such as
// an empty one that is about to join: that is neither of our Cluster nor of another.
func membersIn(text string) locate.Members {
	members := make(locate.Members)
	knowsSlots := false
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		if len(fields) >= firstSlotField && !hasFlag(fields, "handshake") {
			members[fields[idField]] = true
			knowsSlots = knowsSlots || len(fields) > firstSlotField
		}
	}

	if !knowsSlots { //mutant:SlotlessDecides false
		return nil
	}
	return members
}

// awaitSender returns the server's latest reply to CLUSTER NODES on l, and first asks for one if there is none. If the
// server refuses that, the result is nil and the refusal.
func (m *member) awaitSender(ctx context.Context, l *link) (r *nodesReply, refusal, err error) {
	if r := l.nodes.Load(); r != nil {
		return r, nil, nil
	}

	// A request is usually on its way. One that was refused stands until the link is dialed again.
	b := l.nodesRequest.Load()
	if b == nil {
		b = l.askNodes()
	}
	replies, err := l.awaitRequest(ctx, b, m.owners.timeout)
	if err != nil {
		return nil, nil, err
	}
	return l.nodes.Load(), replies[0].Err, nil
}

// verify returns an error unless l may be used as a link to the member with the given node ID.
func (m *member) verify(ctx context.Context, l *link, id string) error {
	if m.owners.testMode {
		return nil // miniredis must not be asked (double.go)
	}

	r, refusal, err := m.awaitSender(ctx, l)
	if err != nil {
		return err
	}
	return m.owners.senderError(peer{id, m.addr}, r, refusal)
}

// senderError returns nil if the server that has sent r, or else the refusal, may stand for the member that was meant.
func (o *Owners) senderError(meant peer, r *nodesReply, refusal error) error {
	switch {
	case r.isFrom(meant.id), o.mayBeProxy(meant.addr, r):
		return nil
	case refusal != nil:
		return diag.Explain(diag.ClusterRefusal(explainClusterNodes(refusal)))
	}
	return errOtherServer
}

// mayBeProxy reports whether best effort takes the sender of r, at addr, for a proxy before our Cluster. A proxy may refuse
// CLUSTER NODES, so that r is nil, pass on the reply of any member, or make up the IDs.
func (o *Owners) mayBeProxy(addr string, r *nodesReply) bool {
	if !o.takesProxies {
		return false
	}

	ours := o.lastView()
	shown := mergedView{useHostnames: ours.useHostnames}
	if r == nil || shown.learn(addr, r.text) != nil {
		return true
	}
	return shown.members().Overlaps(ours.members()) || slices.Equal(shown.masterAddrs(), ours.masterAddrs())
}

// nodesCalls returns a batch of CLUSTER NODES.
func nodesCalls() []backend.Call { return []backend.Call{{Op: backend.Members}} }
