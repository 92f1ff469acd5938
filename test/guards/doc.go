// Package guards shows that every guard of the lock is needed. mutants_test.go turns each guard off in turn
// (package mutant), and a scenario has to notice.
//
// A scenario plays one situation on real Lockers, and returns what went wrong: nothing with the guard, and
// a violation without it. The other files have the scenarios, by subject.
package guards
