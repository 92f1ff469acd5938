// Package check diagnoses the nodes for an operator. It implements Locker.Check and the command redlock check.
//
// [Nodes] runs all checks, and returns a [Report] for each node, and a [Verdict] on whether they grant locks. Every
// [Finding] says what is wrong and what to do. A check that could not be made is a finding too, since silence would look
// like a pass.
//
// Most checks start from a node's reply to the connection check (Hello), and use the words of package trust.
//
// No vote depends on this package: package trust decides which answers count.
package check
