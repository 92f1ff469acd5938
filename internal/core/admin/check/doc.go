// Package check diagnoses the nodes for an operator. It implements Locker.Check and the command redlock check.
//
// [Nodes] runs all checks, and returns a [Report] for each node. Every [Finding] says what is wrong and what to do. A
// check that could not be made is a finding too, since silence would look like a pass.
//
// No vote depends on this package: package node decides for itself which answers count.
package check
