// Package chaos is the engine of redlock chaos. It starts servers and client processes, injects faults, and has what
// the clients recorded judged. The clients are this binary (child.go), or copies of a user's program (program.go).
//
// A test has two parts, and each run of either has servers and clients of its own:
//
//   - Directed scenarios aim one fault at one hold. scenario.go lists them, direct.go plays one, and table.go all. Their
//     scripts are in scripts.go, and consist of the steps in stage.go and lease.go. Some scenarios are parts of the sweep,
//     which stops a copy at each request: rehearsal.go finds the places, interrupt.go plays one, and sweeper.go all.
//     cause.go then leaves each bug in one row.
//   - Random faults follow a schedule that depends only on a seed. schedule.go plans it, and strike.go carries it out.
//
// Start at [Run]. testbed.go has the servers, hit.go what each fault does to them, and result.go the verdict.
package chaos
