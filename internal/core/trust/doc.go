// Package trust decides whether the answers of a node count as votes.
//
// A [State] is the state machine of one node, and the States of a Locker share a [Membership]. The package starts no
// goroutine, reads no clock and does no I/O. Its caller, the transport (package node), reports what has happened and when:
//
//	a connection was opened or has ended   ReadGreeting, AdoptGreeting, RecordDisconnect, RecordNoAnswer
//	a batch was answered                   ResolveIdentities, ReadHello, JudgeBatch, ReadSealReply, in this order
//	a lookup has named the master          Confirm
//	a lookup has ended                     EndLookup, RejectUnconfirmed
//	other servers were asked               ReadPeers, EndQuery
//	other clients were found               RecordCrowd, Withhold
//
// In return it gets a [Verdict] on each batch, by which [State.Answer] turns a reply into a vote. [Wants] are the actions
// that the State asks for, and ClosingCheck, BeginSeal and BeginRecord build their calls. [Status], [Survey] and the notices only
// describe. No other package can write the state, or the vote of an [Answer]. The answers to other calls, such as
// renewals, have no vote: one that must not count gets an error.
//
// "A reviewer's path" in docs/design/safety.md has the order in which to read the files, and docs/design/proof.md the
// argument. Promises (P2) and hazards (H12) are listed in docs/design/guards.md. A comment that begins with "mutant:" is a
// fault that a test build switches on, to show that a test notices it.
//
// # Words
//
// A node is one vote, which several servers may hold in turn; [Kind] lists the kinds. Its seal is a key with the deployment's
// settings and the server's replication ID, which changes with every restart and promotion (package seal). A node that gets a
// new seal does not vote during its quarantine, in which all leases expire that it may have lost.
//
//   - A check reads a server's role, replication ID and seal. The closing check is the last call of a batch. The connection
//     check (Hello) also reads which process the server is, by its run_id.
//   - A seal is stale if it has another replication ID than its server, and foreign if it has other settings than this client.
//   - The origin is a key beside the seal that names the sealed process, and the cause of the quarantine.
//   - A [Confirmation] is the result of a lookup of the master. A probe is the lookup of an address: a new connection, which
//     shows where the address leads. An endpoint is an address whose quarantines are all long.
//   - The probe record is a key in which the clients of an address take turns to probe, and share the result (shared.go).
//   - An epoch is the number that orders a node's masters. The term is the epoch that is stored with a seal.
//   - The lag is for how long a replaced master may still grant locks. The long quarantine includes it, and the short one
//     does not.
//   - An inquiry asks the other servers of a group for proof that a quarantine may be shorter.
//
// # What makes an answer a vote
//
// JudgeBatch in eligible.go checks the connection, judgeCheck the server, and readSeal its seal. Three kinds of server fail:
//
//   - A restarted server has no seal, or has a seal with the replication ID of its earlier process (readSeal in
//     readseal.go). It gets a new seal together with a quarantine key (sealing.go), once the other nodes have shown that the
//     list is current (membership.go). It votes again when that key has expired, and the seal is as old by our own clock
//     (quarantine.go).
//   - A promoted replica has the seal that it copied from its master. Its promotion has given it a new replication ID, so
//     that seal is stale too, and it gets the long quarantine.
//   - An old master that has been demoted fails by its role. One that has not noticed its replacement has a valid seal, but
//     its last confirmation expires before its successor's quarantine ends (confirmation.go). If it becomes the master
//     again, its seal has an outdated term (term.go). An address must follow the failover in time, and not lead back
//     (address.go). A5 in docs/assumptions.md has a table of these cases.
//
// Everything else shortens a quarantine, or lets a renewal count during one, and needs a proof: origin.go, spared.go,
// inquiry.go and predecessor.go. Best effort has no quarantine, so a node is sealed again and keeps voting; its answers
// tell package fencing when that was. Test mode has no seal either (testmode.go).
package trust
