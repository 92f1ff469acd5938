package sentinel

import (
	"fmt"
	"net"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// CheckOptions returns the reason why opt does not describe a usable group, or nil if it does.
func CheckOptions(opt *redis.FailoverOptions) *diag.Config {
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
	seen := make(map[string]bool)
	for _, a := range opt.SentinelAddrs {
		host, port, err := net.SplitHostPort(a)
		if err != nil || host == "" || port == "" {
			return diag.Wrong("Sentinel", "", "has a sentinel's address that is not host:port")
		}
		if err := config.CheckHost(host); err != nil && opt.Dialer == nil {
			return diag.Wrong("Sentinel", "", err.Error())
		}
		if seen[a] {
			return diag.Wrong("Sentinel", "", "names a sentinel twice; name each once")
		}
		seen[a] = true
	}
	return nil
}
