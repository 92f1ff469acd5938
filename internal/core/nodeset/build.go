package nodeset

import (
	"cmp"
	"context"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/sentinel"
)

// This file builds a Set: it derives the settings of the seals from the list, and gives each node its kind and its lag.

// New returns a Set with a voter for each node. It does no I/O. onEvent is called when a node goes down, comes back or
// has a warning.
func New(nodes []Site, set Settings, onEvent func(*node.Voter, node.Event)) *Set {
	s := &Set{Settings: set, Closed: make(chan struct{}), addresses: make([]*sentinel.Address, len(nodes)), Deployment: deploymentOf(nodes, &set)}
	s.following, s.unfollow = context.WithCancel(context.Background())

	for i, n := range nodes {
		c := node.Config{Index: i, SealIndex: len(s.SealSites), Name: n.Dialer.Node(), DB: n.Dialer.DB(), Deployment: s.Deployment, Timeout: set.Timeout}
		c.Patience = hedge.NewPatience(s.Deployment.Demand)
		if lagging, ok := n.Dialer.(backend.Lagging); ok {
			c.Lag = lagging.Lag()
		}

		v, sealSites := s.newVoter(n.Dialer, c, node.Watcher{OnEvent: onEvent, OnObserved: s.NotifyAll, OnNeedsSeal: s.StartAll})
		s.Names = append(s.Names, c.Name)
		s.Where = append(s.Where, n.Where)
		s.Voters = append(s.Voters, v)
		s.SealSites = append(s.SealSites, sealSites...)
	}
	return s
}

// newVoter returns the voter for a node, and its seal sites: the voter itself, or the buckets of a Cluster's vote.
func (s *Set) newVoter(d backend.Dialer, c node.Config, w node.Watcher) (v *node.Voter, sealSites []*node.Voter) {
	switch d := d.(type) {
	case *cluster.Vote:
		return s.ownersOf(d.Cluster).Join(d, c, w)
	case *sentinel.Group:
		watch := sentinel.NewWatch(d, c, s.Clock, w, s.Holds)
		s.Groups = append(s.Groups, watch)
		v = watch.Voter()
	case sentinel.Endpoint: // c has its name and its lag
		return s.newVoter(d.Dialer, c, w)
	default:
		v = node.NewVoter(c, d, s.Clock, w)
		s.addresses[c.Index] = sentinel.FollowAddress(s.following, v, s.Clock)
	}
	return v, []*node.Voter{v}
}

// deploymentOf returns the Deployment that the voters share. It has an entry for each seal site, and so for each bucket
// of a Cluster.
func deploymentOf(nodes []Site, set *Settings) *node.Deployment {
	var names []string
	var groups []int
	clusters := make(map[*cluster.Cluster]int)
	for i, n := range nodes {
		v, ok := n.Dialer.(*cluster.Vote)
		if !ok {
			names = append(names, n.Dialer.Node())
			groups = append(groups, i)
			continue
		}

		// The buckets of one Cluster may share a server, which other nodes must not. So they form one group, numbered
		// by the Cluster's first vote.
		if _, ok := clusters[v.Cluster]; !ok {
			clusters[v.Cluster] = i
		}
		for _, name := range v.BucketNames() {
			names = append(names, name)
			groups = append(groups, clusters[v.Cluster])
		}
	}

	settings := seal.NewSettings(names, set.Mode, set.Prefix, set.MaxTTL)
	settings.N = cmp.Or(set.ListSize, len(nodes))
	settings.List = set.List
	settings.Reader = set.Reader
	if len(clusters) > 0 {
		settings.Groups = groups
	}

	d := node.NewDeployment(settings)
	d.Demand = hedge.NewDemand(set.Clock, set.Holds)
	d.Jitter = hedge.NewJitter()
	return d
}

// ownersOf returns the tracker of the masters of c, which all its votes share. It creates one if necessary.
func (s *Set) ownersOf(c *cluster.Cluster) *cluster.Owners {
	for _, owners := range s.Owners {
		if owners.Cluster == c {
			return owners
		}
	}

	owners := cluster.NewOwners(c, s.Clock, s.Timeout)
	s.Owners = append(s.Owners, owners)
	return owners
}
