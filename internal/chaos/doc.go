// Package chaos is the engine of redlock chaos. It starts servers and client processes, injects faults, and has what
// the clients recorded judged. docs/chaos-testing.md is its manual. Start at [Run].
//
// A test has two parts. Scenarios aim one fault at one hold of a lock. Random faults then follow a schedule that
// depends only on a seed, and end with a fault-free ("quiet") time. If a run could not have shown a violation, its
// verdict is "nothing shown", and not a pass.
//
// # Terms
//
//   - A run is one set of servers and clients. A play, or attempt, is one run of a scenario, and a row is the result of
//     all its plays. The scenario's script is the Go function that times its faults. Some scenarios have a setup fault,
//     which is on before the lock is acquired.
//   - A client is this binary (the built-in client), or a copy of a user's program.
//   - A hold lasts from one acquire to the end of the work under it. The target is the hold at which a script aims its
//     fault. Its client is the holder, and the other clients are rivals.
//   - The work log is one file to which all clients append a line at each step of a hold; see package worklog. Under
//     random faults the built-in client writes a history of its operations instead; see package judge.
//   - The testbed is the servers of a run: self-hosted ones, which the test starts and may break, or a user's.
//     A member is the part of it that a fault can break: a node, which has one vote, or a shard of a user's Cluster.
//   - Clients reach the servers through proxies, which make the network faults. A side is the set of proxies that some
//     clients share. A gate is a hook in a proxy that sees each message, and can hold it back or let it fail.
//   - The sweep records the requests of a copy that runs alone (the solo run). Each request or reply is a place, at
//     which another play pauses or kills a copy (the swept client), or lets its request fail; see package sweep.
//   - A turn is a hold that the test waits for. The ending of every scenario gives one to the copy that the fault has hit,
//     and one to another. If a turn does not come, that is a standstill, which the rule of progress tries to explain.
//   - A story is the holds, faults and requests that led to a violation.
//
// # Packages
//
// This package decides what happens and when. The packages below it are told what to do, and know no scenario. Each
// imports only those after it in this list, which test/repo checks.
//
//   - builtin is the built-in client.
//   - lockkeys finds a lock's keys on the servers, and notices requests for them.
//   - testbed starts the servers and their proxies, and makes the faults of nodes.
//   - fault names the kinds of faults, and runclock is the clock that all processes share.
//
// They and this package build on redisproc (server processes), faultproxy, wire (recorded requests), sweep, worklog
// and judge.
//
// # Files
//
// A file's name begins with its family:
//
//   - run and config: the course of a test, and its settings. Config.testbedSpec says which servers a run needs.
//   - clients: the processes, a user's program and its work log.
//   - faults: which a run can make, the schedule of the random ones, and how they begin and end.
//   - scenario: scenario.go lists them, and their scripts consist of the steps and rules in the other files.
//   - sweep: the recording of the places, and the plays at them.
//   - result: the verdict, each bug's one row, its story, and the evidence that is kept.
package chaos
