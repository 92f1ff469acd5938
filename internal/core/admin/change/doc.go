// Package change seals a list of nodes, and replaces one list with another. Most of its commands need an answer from
// every node.
//
//   - [Init] has the nodes sealed, and waits until they vote. [InitForce] seals new nodes without a quarantine.
//   - [SealAll] makes the pipelines seal the nodes that have lost their seal.
//   - [Reseal], [Reconfigure], [UndoReconfigure] and [Retire] share one state machine (change.go). It closes the old
//     list before it opens the new one, so that clients of the two lists never hold the same lock. While both are
//     closed, package carry copies the state that outlives a lease.
//
// Package nodeset defines a site. These words are this package's own:
//
//   - A seal is in force if its node may vote. A node is closed while a change suspends its seal, opened once it has
//     the new list's seal, retired once it has left its list, and empty if it has no seal. A gone node is one that the
//     operator has declared permanently shut down.
//   - A closed seal has the mode Void if a Reseal wrote it, and Moving if a Reconfigure or its undo did.
//     The field List of a seal or a Set is the list version, whereas the type seal.List names nodes.
//   - A participant is a site of either list. It stays if it is in the list that is in force after the command, which
//     for an undo is the old list. The other list is the old one of a Reconfigure, or the new one of an undo.
//   - A move is a Reconfigure. A run is one execution of a command, and a pass is one write to each of its sites. A
//     later run can resume an interrupted one, by the record that each write leaves beside the seal (seal.Change).
//     Data of 0.2 has no record.
//   - A seal is written only if the site still has the expected values. Otherwise the answer is backend.Other.
package change
