// Package mutant takes guards away, to see that somebody misses them.
//
// A guard that nobody misses is no guard, or its test is missing. So each guard of the lock has a
// switch, named by a [Mutant]. The switches are not in the source, which is read and shipped without
// them: switches.diff has them, and [Overlay] puts them in for a build of the tests. There [Turn]
// turns one guard off in the whole program, and the simulator or a scenario has to notice. A switch
// that no case runs fails the tests, too ([Unreached]).
//
// To add one: a constant here, its lines in switches.diff, a case in test/guards/mutants_test.go (for a race,
// in test/interleave), and a row in docs/design/guards.md. When a guard's lines change, the build of the switches
// fails and shows what it did not find.
//
// Before a rename or a move run make switches-apply, which puts the switches into the source, and afterwards
// make switches-save.
package mutant
