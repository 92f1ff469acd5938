package nodes_test

import (
	"net"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/pods"
)

// This file has the deployments of addresstable_test.go, and what their clients are given.

type nodeKind string

const (
	plainKind      nodeKind = "plain"
	replicatedKind nodeKind = "plain with a replica" // an endpoint's servers, listed as host:port
	endpointKind   nodeKind = "Endpoint"
	sentinelKind   nodeKind = "Sentinel"
	clusterKind    nodeKind = "Cluster"
)

// learnsAddresses reports whether a client finds more servers than it is given.
func (k nodeKind) learnsAddresses() bool { return k == sentinelKind || k == clusterKind }

// isPrimary reports whether a client is given the address of a master that has a replica.
func (k nodeKind) isPrimary() bool { return k == endpointKind || k == replicatedKind }

// The shapes of deployments. Plain servers take only their number from it. An endpoint or a Sentinel group has one shape.
var (
	oneMaster    = pods.ClusterShape{Masters: 1, AnnouncesIP: true}
	threeMasters = pods.ClusterShape{Masters: 3, AnnouncesIP: true}
	// A client that merges the replies of two Clusters prefers the one with the higher epochs.
	higherEpochs = pods.ClusterShape{Masters: 3, AnnouncesIP: true, Failovers: 10}
)

// addressStage is a cell while it plays.
type addressStage struct {
	*pods.Network
	addressCell
	t       *testing.T
	company company

	hosts      []string       // the configured names
	old, rival *addressClient // started before and after the event
	seen       *tenures
}

func newAddressStage(t *testing.T, cell addressCell, transport cellTransport, with company) *addressStage {
	s := &addressStage{Network: pods.NewNetwork(t), addressCell: cell, t: t, company: with, seen: &tenures{all: map[tenureID]tenure{}}}
	if transport == withTLS {
		s.UseTLS()
	}
	s.Others = with.Others
	return s
}

func (s *addressStage) deploy(app string, shape pods.ClusterShape) *pods.Deployment {
	switch s.kind {
	case plainKind:
		return s.StartServers(app, shape.Masters)
	case endpointKind, replicatedKind:
		return s.StartPrimary(app)
	case sentinelKind:
		return s.StartGroup(app)
	default:
		return s.StartCluster(app, shape)
	}
}

// allNames returns the names of all pods that a client may be given.
func (s *addressStage) allNames(d *pods.Deployment) (names []string) {
	for _, p := range d.Pods {
		names = append(names, p.Name)
	}
	if s.kind.isPrimary() {
		return names[:1] // not the replica
	}
	return names
}

// fewestNames returns only the name of pod i, if a client learns the others from it.
func (s *addressStage) fewestNames(d *pods.Deployment, i int) []string {
	if s.kind.learnsAddresses() {
		return []string{d.Pods[i].Name}
	}
	return s.allNames(d)
}

// pointServiceAt lets names that belong to no pod lead to d, and returns them. They are as few as a client needs.
func (s *addressStage) pointServiceAt(d *pods.Deployment) (names []string) {
	for i := range s.fewestNames(d, 0) {
		names = append(names, pods.HostName("service", i))
		s.Point(names[i], d.Pods[i].IP)
	}
	return names
}

// nodesAt returns the nodes of a client that is given these hosts.
func (s *addressStage) nodesAt(hosts []string) []redlock.Node {
	scheme, query := "redis", ""
	if s.HasTLS() {
		scheme, query = "rediss", "?ca_file="+url.QueryEscape(s.CAFile)
	}
	at := func(port string) string { return strings.Join(hosts, ":"+port+",") + ":" + port }

	var urls []string
	switch s.kind {
	case plainKind, replicatedKind:
		for _, host := range hosts {
			urls = append(urls, scheme+"://"+net.JoinHostPort(host, pods.ServerPort)+query)
		}
	case endpointKind:
		urls = append(urls, scheme+"+endpoint://"+at(pods.ServerPort)+query)
	case sentinelKind:
		urls = append(urls, scheme+"+sentinel://"+at(pods.SentinelPort)+"/"+pods.GroupName+query)
	case clusterKind:
		urls = append(urls, scheme+"+cluster://"+at(pods.ServerPort)+query)
	}

	nodes, err := redlock.ParseNodes(urls...)
	require.NoError(s.t, err)
	return nodes
}

// initialise seals the new servers at these hosts.
func (s *addressStage) initialise(hosts []string, opts ...redlock.Option) {
	admin := newAddressClient(s.t, "admin", s.nodesAt(hosts), opts...)
	require.NoError(s.t, admin.InitForce(s.t.Context()))
	require.NoError(s.t, admin.Close())
}

// startOldClient gives all clients these hosts, and returns when the first holds the contested locks.
func (s *addressStage) startOldClient(hosts []string) {
	s.hosts = hosts
	s.initialise(hosts)

	s.old = newAddressClient(s.t, "old client", s.nodesAt(hosts))
	s.old.startLoad(s.t, s.seen)
	s.seen.await(s.t, s.old.name, tableLocks, time.Time{})

	if s.company == inCrowd {
		if !s.kind.learnsAddresses() {
			startBystanders(s.t, func() []redlock.Node { return s.nodesAt(hosts) })
		}
		requireCrowd(s.t, s.old.Locker)
	}
}

// startRival starts a client that knows only where the names lead now.
func (s *addressStage) startRival() {
	s.rival = newAddressClient(s.t, "rival", s.nodesAt(s.hosts))
	s.rival.startLoad(s.t, s.seen)
}
