package node

import (
	"strings"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// Keys describes the keys that the node's user must be allowed, for the advice on a refusal.
func (c Config) Keys() diag.Keys {
	return diag.Keys{Prefix: strings.TrimPrefix(c.Deployment.SealKey, backend.SealPrefix), Cluster: c.ClusterVotes > 0}
}
