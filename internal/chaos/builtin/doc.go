// Package builtin is the client that redlock chaos runs unless it is given a program: this binary, started again as a
// child process. The parent sends a [Spec], and reads the child's history with [ReadHistory]. Start at [Main].
//
// child.go has the workers under random faults, and candidate.go those of elections; record.go writes their history.
// holder.go is the client of a scenario, which writes a work log.
package builtin
