package redisproc

import (
	"context"
	"os/exec"
	"strings"
	"sync"
)

// OpenBusArgs returns the arguments with which the redis-server at path starts as a Cluster's member whose bus has no TLS.
// Redis 8.12 refuses that by default. Anybody who reaches such a bus can join the Cluster, so it must be on loopback or on a
// network of its own. [Start] adds these arguments by itself.
func OpenBusArgs(ctx context.Context, path string) []string {
	if known, ok := busArgsByPath.Load(path); ok {
		return known.([]string)
	}

	// Other servers refuse the setting, and patch releases of older lines have it too, so the server itself is asked. Without
	// a port it always fails, and complains of that only if it has accepted its settings.
	args := []string{"--cluster-bus-port-protected-mode", "no"}
	said, _ := exec.CommandContext(ctx, path, append([]string{"--port", "0"}, args...)...).CombinedOutput()
	if !strings.Contains(string(said), "not listen anywhere") {
		args = nil
	}

	if ctx.Err() == nil {
		busArgsByPath.Store(path, args)
	}
	return args
}

// busArgsByPath caches the results of OpenBusArgs.
var busArgsByPath sync.Map
