package sentinel

import (
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file checks the go-redis options from which the root package makes a Group.

// Seeds returns the addresses of the sentinels in opt, or the reason why opt does not describe a usable group.
func Seeds(opt *redis.FailoverOptions) ([]string, *diag.Config) {
	if err := checkOptions(opt); err != nil {
		return nil, err
	}
	addrs, err := config.Seeds(opt.SentinelAddrs, config.SentinelPort, opt.Dialer != nil)
	if err != nil {
		return nil, diag.Wrong("Sentinel", "", err.Error())
	}

	// The number of seeds is the least size of the group, so a duplicate could raise the majority that is needed.
	seen := make(map[string]bool)
	for _, a := range addrs {
		if seen[config.WithHost(a)] {
			return nil, diag.Wrong("Sentinel", "", "names a sentinel twice; name each once")
		}
		seen[config.WithHost(a)] = true
	}
	return addrs, nil
}

func checkOptions(opt *redis.FailoverOptions) *diag.Config {
	switch {
	case opt == nil:
		return diag.Wrong("node", "nil options", "give the name of the group's master and the address of at least one of its sentinels")
	case opt.MasterName == "":
		return diag.Wrong("Sentinel", "", "has no MasterName; give the name under which the sentinels monitor the master")
	case len(opt.SentinelAddrs) == 0:
		return diag.Wrong("Sentinel", "", "has no SentinelAddrs; give the addresses of the sentinels, all of them if you can")
	case len(opt.SentinelAddrs) > MaxSentinels:
		return diag.Wrong("Sentinel", "", fmt.Sprintf("has more than %d SentinelAddrs; three or five are enough", MaxSentinels))
	case opt.ReplicaOnly, opt.RouteByLatency, opt.RouteRandomly:
		return diag.Wrong("Sentinel", "ReplicaOnly, RouteByLatency, RouteRandomly", "send commands to replicas, and a replica has no vote; leave them out")
	}
	return nil
}
