package nodes_test

import (
	"sync"
	"testing"

	"github.com/redlock-go/redlock/internal/testing/pods"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file is the table of address events: an address or a name comes apart from its process, on real servers of every kind.
// A cell requires one holder at a time, and that in the end the client from before the event locks wherever a new one does.
//
//	TEST_SIZE=long go test ./test/nodes -v -run 'TestAddressTable/Cluster_with_TLS/two_pods_swap'
//
// The other files that begin with addresstable_ have the events, the deployments, the clients, their company and the checks.

// addressCell is an event on one kind of node. It is played with and without TLS, and in each company.
type addressCell struct {
	kind    nodeKind
	open    string   // why two holders are possible until all is right again; "" if they are not
	warning string   // a part of what the old client logs, together with a report of OtherServers
	sample  *company // in which the gate plays it, without TLS; nil if it does not
}

// The reasons for open cells. docs/assumptions.md and docs/design/rare-cases.md list them.
const (
	openTwin       = "both processes have the member's node ID"
	openDeployment = "a client goes on voting until its names have led to another deployment for a minute"
)

const warnsOfDeployment = "leads to another deployment"

var addressTable = []struct {
	event string
	play  func(*addressStage)
	cells []addressCell
}{
	{"a name moves while calls fail", moveNameWhileCallsFail, []addressCell{
		{kind: plainKind},
		{kind: endpointKind},
		{kind: replicatedKind},
		{kind: sentinelKind, warning: warnsOfDeployment},
		{kind: clusterKind, warning: warnsOfDeployment},
	}},
	{"a name moves to a new deployment", moveNameToNewDeployment, []addressCell{
		{kind: plainKind},
		{kind: endpointKind},
		{kind: sentinelKind, open: openDeployment, warning: warnsOfDeployment},
		{kind: clusterKind, open: openDeployment, warning: warnsOfDeployment},
	}},
	{"a name moves to an empty process", moveNameToEmptyProcess, []addressCell{
		{kind: plainKind},
		{kind: endpointKind, sample: &alone},
		{kind: sentinelKind},
		{kind: clusterKind},
	}},
	{"a name moves to a copy", moveNameToCopy, []addressCell{
		{kind: plainKind},
		{kind: endpointKind},
		{kind: sentinelKind},
		{kind: clusterKind, open: openTwin},
	}},
	{"a name moves to a promoted replica", moveNameToReplica, []addressCell{
		{kind: endpointKind}, {kind: replicatedKind, sample: &inCrowd},
	}},
	{"a name moves to another member", moveNameToAnotherMember, []addressCell{
		{kind: sentinelKind}, {kind: clusterKind},
	}},
	{"a stranger gets a learned address", giveLearnedAddressAway, []addressCell{
		{kind: sentinelKind}, {kind: clusterKind, sample: &alone},
	}},
	{"a stranger gets a configured address", giveConfiguredAddressAway, []addressCell{
		{kind: plainKind}, {kind: endpointKind}, {kind: sentinelKind}, {kind: clusterKind}, {kind: replicatedKind},
	}},
	{"a stranger meets our sentinels", giveAnnouncedIPAway, []addressCell{
		{kind: sentinelKind},
	}},
	{"a stranger with a seal gets an address", giveAddressToSealedStranger, []addressCell{
		{kind: plainKind, sample: &alone}, {kind: endpointKind},
	}},
	{"a rolling restart", restartAllAtNewAddresses, []addressCell{
		{kind: clusterKind},
	}},
	{"two pods swap their addresses", swapAddresses, []addressCell{
		{kind: plainKind}, {kind: endpointKind}, {kind: sentinelKind}, {kind: clusterKind}, {kind: replicatedKind},
	}},
	{"a name is stale for a while", returnBehindStaleName, []addressCell{
		{kind: plainKind}, {kind: endpointKind}, {kind: sentinelKind}, {kind: clusterKind},
	}},
	{"a pod returns at a new address", returnAtNewAddress, []addressCell{
		{kind: plainKind}, {kind: endpointKind}, {kind: sentinelKind, sample: &alone}, {kind: clusterKind},
	}},
}

// After each event of addressTable, the old client locks wherever a new one does, and a lock has one holder at a time.
// In an open cell the overlaps must only come to an end.
func TestAddressTable(t *testing.T) {
	testmain.Long(t)

	var playing sync.WaitGroup
	for _, row := range addressTable {
		for _, cell := range row.cells {
			cell.start(t, &playing, row.event, row.play, withoutTLS, alone)
			cell.start(t, &playing, row.event, row.play, withTLS, alone)
			cell.start(t, &playing, row.event, row.play, withTLS, besideIdle) // only with TLS are they enough to make Lockers count
			cell.start(t, &playing, row.event, row.play, withoutTLS, inCrowd)
		}
	}
	playing.Wait()
}

func TestOneAddressEventOfEachKind(t *testing.T) {
	testmain.Long(t)
	t.Parallel()

	var playing sync.WaitGroup
	for _, row := range addressTable {
		for _, cell := range row.cells {
			if cell.sample != nil {
				cell.start(t, &playing, row.event, row.play, withoutTLS, *cell.sample)
			}
		}
	}
	playing.Wait()
}

// cellTransport follows the kind in the name of a cell's subtest.
type cellTransport string

const (
	withoutTLS cellTransport = ""
	withTLS    cellTransport = " with TLS"
)

// start starts the cell as a subtest, in a network of its own.
func (c addressCell) start(t *testing.T, playing *sync.WaitGroup, event string, play func(*addressStage), transport cellTransport, with company) {
	places := 1
	if c.kind == clusterKind && with != alone {
		places = 2 // each of its many servers has that company, and twelve such cells starve two cores
	}

	startInPlaces(t, playing, places, string(c.kind)+string(transport)+with.suffix+"/"+event, func(t *testing.T) {
		pods.Isolate(t, func() {
			s := newAddressStage(t, c, transport, with)
			defer s.assertOneHolder() // also if a client never recovers
			play(s)
		})
	})
}
