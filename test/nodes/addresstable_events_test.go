package nodes_test

import (
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/trust"
	"github.com/redlock-go/redlock/internal/testing/pods"
)

// This file has the events of addresstable_test.go. Each starts its deployments, plays the event, and puts all right again.

const (
	severalLookups = 3 * node.ConfirmEvery
	staleFor       = 2 * trust.ConfirmationTTL // no confirmation from before the event outlasts it
)

// A Cluster's member without cluster-announce-ip goes on showing its old address for itself. It is the only configured
// one, so a new client has that reply first.
func returnAtNewAddress(s *addressStage) {
	ours := s.deploy("ours", pods.ClusterShape{Masters: 3})
	s.startOldClient(s.fewestNames(ours, 0))

	ours.Pods[0].Stop()
	ours.Pods[0].StartAt(s.NewIP())

	s.requireRecovery(ours)
	s.assertNoFalseAlarm()
}

// No member has cluster-announce-ip, so in the end each shows a wrong address for itself.
func restartAllAtNewAddresses(s *addressStage) {
	ours := s.deploy("ours", pods.ClusterShape{Masters: 3, Replicas: 3})
	s.startOldClient(s.fewestNames(ours, 0))
	s.startRival()

	for _, p := range ours.Pods {
		p.Stop()
		p.StartAt(s.NewIP())
		ours.Settle()
	}

	s.requireRecovery(ours)
	s.assertNoFailureFor(tableWatch)
	s.assertNoFalseAlarm()
}

// Nobody listens at the old address. The rival starts while the name leads there.
func returnBehindStaleName(s *addressStage) {
	ours := s.deploy("ours", threeMasters)
	s.startOldClient(s.allNames(ours))

	s.FreezeNames(ours.Pods[0].Name)
	ours.Pods[0].Stop()
	ours.Pods[0].StartAt(s.NewIP())
	s.startRival()
	time.Sleep(staleFor)

	s.RefreshNames()
	s.requireRecovery(ours)
	s.assertNoFalseAlarm()
}

// For a while each name leads the old client to the other pod, and those connections go on working.
func swapAddresses(s *addressStage) {
	ours := s.deploy("ours", threeMasters)
	s.startOldClient(s.fewestNames(ours, 2))

	a, b := ours.Pods[0], ours.Pods[1]
	forA, forB := b.IP, a.IP
	s.FreezeNames(a.Name, b.Name)
	a.Stop()
	b.Stop()

	s.Point(b.Name, forB) // before a starts, or the sentinels would take a for b
	a.StartAt(forA)
	b.StartAt(forB)
	if s.kind == clusterKind {
		a.Meet(b)
		b.Meet(a)
	}
	time.Sleep(staleFor)

	s.RefreshNames()
	s.watchBothClients() // plain servers lock while they are mixed up, and a probe must sort them without harm
	s.requireRecovery(ours)
	if s.kind.learnsAddresses() { // the name of a plain node has indeed led to two servers
		s.assertNoFalseAlarm()
	}
}

func giveLearnedAddressAway(s *addressStage) {
	ours := s.deploy("ours", threeMasters)
	giveAddressAway(s, ours, s.deploy("theirs", higherEpochs), s.fewestNames(ours, 1))
}

func giveConfiguredAddressAway(s *addressStage) {
	ours := s.deploy("ours", threeMasters)
	giveAddressAway(s, ours, s.deploy("theirs", higherEpochs), s.allNames(ours))
}

// Our sentinels greet the stranger at their peer's old IP address. It then lists them and they list it, for good.
func giveAnnouncedIPAway(s *addressStage) {
	ours := s.StartGroupOnIPs("ours")
	giveAddressAway(s, ours, s.StartGroupOnIPs("theirs"), s.allNames(ours))
}

// giveAddressAway lets a deployment that has no locks stand behind a stale name, for longer than a quarantine.
func giveAddressAway(s *addressStage, ours, theirs *pods.Deployment, hosts []string) {
	s.startOldClient(hosts)
	if s.kind.learnsAddresses() { // on the other kinds, the stranger looks like a server that has restarted empty
		defer s.assertNoWrites(theirs)
	}

	drainMachine(s, ours, theirs)
	if s.kind == sentinelKind {
		slowDownSentinels(s, ours.Pods[1:], longQuarantine)
	} else {
		time.Sleep(longQuarantine)
	}

	s.RefreshNames()
	theirs.Settle() // which fails if the deployments themselves have merged
	s.requireRecovery(ours)
}

// The stranger's seal has our prefix and other settings. That fails every call, and leaves the connection open.
func giveAddressToSealedStranger(s *addressStage) {
	ours, theirs := s.deploy("ours", threeMasters), s.deploy("theirs", oneMaster)
	s.initialise(s.allNames(theirs), redlock.WithMaxTTL(time.Minute))
	s.startOldClient(s.allNames(ours))

	drainMachine(s, ours, theirs)
	s.awaitLastingFailure()
	require.ErrorIs(s.t, s.old.takeFailure(), redlock.ErrConfig)

	s.RefreshNames()
	s.requireRecovery(ours)
}

// drainMachine restarts the first pod of both deployments. Theirs gets the address of ours, whose name goes stale.
func drainMachine(s *addressStage, ours, theirs *pods.Deployment) {
	our, their := ours.Pods[0], theirs.Pods[0]
	oldIP, newIP := our.IP, s.NewIP()
	s.FreezeNames(our.Name)
	our.Stop()
	their.Stop()
	s.Point(our.Name, newIP) // or our replicas and sentinels would follow the stranger

	// A lookup ends with the first majority. While another of ours hangs, the stranger is certain to answer before that.
	resume := func() {}
	if s.kind == clusterKind {
		resume = ours.Pods[2].Server.Hang(s.t)
	}
	their.StartAt(oldIP)
	time.Sleep(severalLookups)
	resume()

	our.StartAt(newIP)
}

// slowDownSentinels lets these sentinels answer after the stranger's, but well within the node timeout.
func slowDownSentinels(s *addressStage, slow []*pods.Pod, d time.Duration) {
	for began := time.Now(); time.Since(began) < d; {
		var resumes []func()
		for _, p := range slow {
			resumes = append(resumes, p.Sentinel.Hang(s.t))
		}
		time.Sleep(loadNodeTimeout / 2)

		for _, resume := range resumes {
			resume()
		}
		time.Sleep(loadStep) // for the requests that have waited
	}
}

func moveNameToEmptyProcess(s *addressStage) {
	shape := threeMasters
	if s.kind == plainKind {
		shape = oneMaster // two others would outvote it
	}
	ours := s.deploy("ours", shape)
	s.startOldClient(s.allNames(ours))

	old := ours.Pods[0].RecreateEmpty()
	s.watchBothClients()

	if s.kind == clusterKind {
		ours.Pods[0].RevertTo(old) // the empty process is no member, and cannot take over
	} else {
		old.Stop()
	}
	s.requireRecovery(ours)
}

// There is one master, so that no other outvotes the copy.
func moveNameToCopy(s *addressStage) {
	ours := s.deploy("ours", oneMaster)
	s.startOldClient(s.allNames(ours))

	old := ours.Pods[0].RecreateFromCopy()
	s.watchBothClients()

	old.Stop()
	s.requireRecovery(ours)
}

// The old master runs on with its connections, and has no replica that could be silent.
func moveNameToReplica(s *addressStage) {
	ours := s.deploy("ours", oneMaster)
	s.startOldClient(s.pointServiceAt(ours))

	old, heir := ours.Pods[0], ours.Pods[1]
	heir.Tell("replicaof", "no", "one")
	s.Point(s.hosts[0], heir.IP)
	s.watchBothClients()

	old.Stop()
	s.requireRecovery(&pods.Deployment{Settle: func() { heir.Tell("ping") }})
}

func moveNameToNewDeployment(s *addressStage) {
	ours, next := s.deploy("ours", threeMasters), s.deploy("next", higherEpochs)
	s.startOldClient(s.pointServiceAt(ours))

	s.pointServiceAt(next)
	s.watchBothClients()
	if s.kind.learnsAddresses() {
		s.requireAbandonment()
	}

	ours.Stop()
	s.requireRecovery(next)
}

func moveNameToAnotherMember(s *addressStage) {
	ours := s.deploy("ours", pods.ClusterShape{Masters: 3, Replicas: 1, AnnouncesIP: true})
	s.startOldClient(s.pointServiceAt(ours))

	replica := ours.Pods[len(ours.Pods)-1]
	s.Point(s.hosts[0], replica.IP)
	s.startRival()
	s.assertNoFailureFor(noticeWithin)

	s.requireRecovery(ours)
	s.assertNoFalseAlarm()
}

// The old deployment answers, but refuses writes. So it grants no lock, and breaks no connection.
func moveNameWhileCallsFail(s *addressStage) {
	ours, next := s.deploy("ours", threeMasters), s.deploy("next", threeMasters)
	s.startOldClient(s.pointServiceAt(ours))

	for _, p := range ours.Pods {
		p.Tell("config", "set", "min-replicas-to-write", len(ours.Pods)) // more than there can be
	}
	s.awaitLastingFailure()

	s.pointServiceAt(next)
	if s.kind.learnsAddresses() { // such a client does not follow while its deployment answers
		s.watchBothClients()
		ours.Stop()
	}
	s.requireRecovery(next)
}
