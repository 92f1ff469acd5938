// Package sweep finds the places at which a lock can be interrupted, and stops a process there. It knows no command's
// name: a place is a request that a copy of the program was seen to send, or the reply to it.
//
// A copy is one process of the user's program. While it holds the lock, it appends a line to the work log at each step of
// its work (see package worklog). Those lines tell the requests of the acquire, the renewals and the release apart.
//
// A [Recorder] takes down the requests of a copy that runs alone, and [Find] makes a [Plan] of them. For each [Place] of
// the plan, a new copy runs alone on new servers, so that it sends the same requests, until a [Trap] stops it or a
// [Failure] lets its request fail. Package chaos starts those copies, brings in their rivals and judges the log.
// [Coverage] says which places were tried.
//
// [Recording.HasRefusedRelease] reads from the same requests whether a holder has tried in vain to give the lock back.
package sweep
