package cluster

import (
	"context"
	"net"
)

// This file lets the test double miniredis stand in for a Cluster in test mode, as the only master. It is not asked for
// CLUSTER NODES: it panics if that arrives while it closes, and its older versions answer with an address that is not
// theirs.

// isDouble reports whether test mode takes the server of l for a whole Cluster. In test mode it waits for the
// connection check.
func (m *member) isDouble(ctx context.Context, l *link) bool {
	if !m.owners.testMode {
		return false
	}
	replies, _ := l.awaitRequest(ctx, l.hello, m.owners.timeout) // the next request meets the same error
	return len(replies) > 0 && replies[0].Miniredis
}

// doubleNodes returns the reply to CLUSTER NODES of a master at addr that has all slots.
func doubleNodes(addr string) string {
	_, port, _ := net.SplitHostPort(addr) // nodeAddr adds the host
	return "miniredis :" + port + " myself,master - 0 0 1 connected 0-16383"
}
