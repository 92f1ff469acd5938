package cluster

import (
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/redisconn"
)

// This file checks the go-redis options that the user gives for a Cluster, and keeps those that say how to reach a
// server.

// New returns the Cluster that opt describes, with the given number of votes, or the reason why the arguments are
// invalid.
func New(opt *redis.ClusterOptions, votes int) (*Cluster, *diag.Config) {
	if err := checkOptions(opt, votes); err != nil {
		return nil, err
	}
	addrs, err := config.Seeds(opt.Addrs, config.ServerPort, opt.Dialer != nil)
	if err != nil {
		return nil, diag.Wrong("Cluster", "", err.Error())
	}

	w := &Redis{Options: redisconn.ServerOptions(opt)}
	if redisconn.HasOwnNewClient(opt) {
		w.newClient = opt.NewClient
	}

	// The lock ignores these, but NewClient may read them.
	w.Options.DialTimeout = opt.DialTimeout
	w.Options.ReadTimeout = opt.ReadTimeout
	w.Options.WriteTimeout = opt.WriteTimeout
	w.Options.Protocol = opt.Protocol
	w.Options.MaintNotificationsConfig = opt.MaintNotificationsConfig
	return &Cluster{Addrs: addrs, Votes: votes, Wire: w}, nil
}

func checkOptions(opt *redis.ClusterOptions, votes int) *diag.Config {
	switch {
	case opt == nil:
		return diag.Wrong("node", "nil options", "give the address of at least one node of the Cluster")
	case len(opt.Addrs) == 0:
		return diag.Wrong("Cluster", "", "has no Addrs; give the address of at least one of its nodes")
	case len(opt.Addrs) > MaxAddrs:
		return diag.Wrong("Cluster", "", fmt.Sprintf("has more than %d Addrs; two or three are enough, the others are learned", MaxAddrs))
	case votes < 1 || votes > Buckets:
		return diag.Wrong("votes", fmt.Sprint(votes), fmt.Sprintf("must be from 1 to %d; give 3, unless the Cluster has five masters or more and two may fail at once", Buckets))
	case opt.ReadOnly, opt.RouteByLatency, opt.RouteRandomly:
		return diag.Wrong("Cluster", "ReadOnly, RouteByLatency, RouteRandomly", "send commands to replicas, and a replica has no vote; leave them out")
	}
	return nil
}
