// Package cli implements the redlock command. [Run] takes the arguments, the environment and the three standard
// streams, and returns an exit code.
//
// grammar.go declares the subcommands for the parser kong. Each is a struct of flags, such as runCmd, whose Run method
// gets the app, the state of the invocation. A flag may also be set by its REDLOCK_ variable; it is "given" only if it
// is on the command line.
//
// run and elect start a program of the user's, "the command" or "the child", under a lease. Package supervise stops the
// command before the lease expires, with the help of a second process, the watchdog.
//
// # Files
//
// cmd_NAME.go is a subcommand, and cmd_NAME_*.go are its parts; elect also uses those of run. The other families serve
// several subcommands:
//
//   - input reads what the user gives: variables, durations, names and passwords.
//   - connect chooses the servers, and makes the Locker.
//   - output formats and writes. All of it is escaped in output_terminal.go.
//   - exit turns errors and signals into exit codes.
//
// # Terms
//
//   - A node is one vote: a server, a Sentinel group, or a share of a Cluster, whose keys are spread over buckets. A
//     quorum is a majority of the nodes.
//   - A seal is a key on each node with the settings that all clients of a key prefix share. A node that lacks it may
//     have lost locks. That node is sealed again, and does not vote during a quarantine.
//   - The max TTL is the longest time for which a holder trusts its lease without a renewal. A quarantine lasts a
//     little longer. A key's TTL may exceed the max TTL.
//   - A holder's token is the value of the lock's key, and its label is a text for people. A foreign client is one of
//     another lock library.
//   - A job is a run with --schedule, which happens once per tick (a time at which the schedule is due), or with
//     --once-per, which happens once per period. A run record on the nodes makes the other hosts skip the job. The
//     record is withdrawn if the command does not start. A run is lost if its lease ended without a recorded outcome.
//   - With --crash-pause a holder writes a crash marker, which its release removes. A marker that stays begins a crash
//     pause, in which the lock is not granted.
package cli
